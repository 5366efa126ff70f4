package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// runRepeat pushes messages to a fresh broker, pushes all of them again, and compares the two
// passes. Every round starts a new broker for each entry.
func runRepeat(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	results := make([]report.Result, len(f.Entries))
	for i := range f.Rounds {
		for j := range f.Entries {
			n := (i + j) % len(f.Entries)
			if results[n].Missing != "" || results[n].Void != "" {
				continue
			}
			r.say("round %d/%d %s", i+1, f.Rounds, f.Entries[n].name())
			found, err := r.alone(ctx, f, f.Entries[n], func(b *load.Fixture, found *report.Result) error {
				return r.pushTwice(ctx, b, found)
			})
			if err != nil {
				return nil, err
			}
			found.Rounds = append(results[n].Rounds, found.Rounds...)
			found.Checked += results[n].Checked
			if found.Void == "" {
				found.Median = load.Medians(found.Rounds)
			}
			results[n] = found
			if err := os.RemoveAll(r.entryDir(f.Entries[n])); err != nil {
				return nil, err
			}
		}
	}
	return results, nil
}

// pushTwice measures one round. Its usual metrics describe the second pass.
func (r *runner) pushTwice(ctx context.Context, b *load.Fixture, found *report.Result) error {
	syscall.Sync()
	first, err := measurePass(b, func() error { return r.fillIDs(ctx, b, int64(b.Shape.Messages)) })
	if err != nil {
		return err
	}
	if err := r.restartProfile(ctx, b); err != nil {
		return err
	}
	r.say("repeating %d ids", b.Total)
	again, err := measurePass(b, func() error { return repeatAll(ctx, b) })
	if err != nil {
		return err
	}
	again["first_msg_per_s"] = first["msg_per_s"]
	again["first_cpu_us_per_msg"] = first["server_cpu_us_per_msg"]
	again["time_against_first"] = first["msg_per_s"] / again["msg_per_s"]
	// The CPU time comes in ticks, so a very small pass may have used none.
	if first["server_cpu_us_per_msg"] > 0 {
		again["cpu_against_first"] = again["server_cpu_us_per_msg"] / first["server_cpu_us_per_msg"]
	}
	found.Rounds = []load.Metrics{again}
	found.Checked, err = b.Verify(ctx, sampleSize(b))
	return err
}

// measurePass measures work that pushes every message of b once. The rate ends with the last
// response, and the CPU time also includes the background work that follows.
func measurePass(b *load.Fixture, work func() error) (load.Metrics, error) {
	m, err := b.Meter()
	if err != nil {
		return nil, err
	}
	if err := work(); err != nil {
		return nil, err
	}
	end := b.Clock.Now()
	if _, err := b.Server().WaitIdle(); err != nil {
		return nil, err
	}
	return m.Stop(b.Total, end)
}

// repeatAll pushes every stored message again, in the batches of its first push.
func repeatAll(ctx context.Context, b *load.Fixture) error {
	if b.Shape.Spread > 1 || b.Shape.IDs == "" {
		return errors.New("a repeat needs batches for one partition, and ids that are random or fixed")
	}
	g, ctx := errgroup.WithContext(ctx)
	for n := range b.Shape.Connections {
		g.Go(func() error { return repeatShare(ctx, b, n) })
	}
	return g.Wait()
}

// repeatShare repeats the partitions of the n-th connection, a batch of each in turn.
func repeatShare(ctx context.Context, b *load.Fixture, n int) error {
	h, err := dedupProducer(ctx, b)
	if err != nil {
		return err
	}
	defer h.Close()
	items := make([]load.Slot, b.Shape.Batch)
	for seq, longest := uint32(0), slices.Max(b.Sent); seq < longest && ctx.Err() == nil; seq += uint32(len(items)) {
		for partition := n; partition < len(b.Sent); partition += b.Shape.Connections {
			if seq >= b.Sent[partition] {
				continue
			}
			for i := range items {
				items[i] = load.Slot{Partition: uint32(partition), Seq: seq + uint32(i)}
			}
			if err := h.Repeat(items); err != nil {
				return fmt.Errorf("partition %d, ids from %d on: %w", partition, seq, err)
			}
		}
	}
	return context.Cause(ctx)
}

// dedupProducer connects a producer that can check the verdicts on duplicates.
func dedupProducer(ctx context.Context, b *load.Fixture) (*peers.HTTPProducer, error) {
	if _, ok := b.System.(*peers.Queend); !ok {
		return nil, fmt.Errorf("%s does not detect duplicates", b.Name)
	}
	p, err := b.Producer(ctx, b.Shape.Batch)
	if err != nil {
		return nil, err
	}
	return p.(*peers.HTTPProducer), nil
}
