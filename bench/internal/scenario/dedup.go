package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// offQueue is a queue with deduplication turned off.
const offQueue = "benchoff"

// runDedup stores a large number of IDs, compares the push rates with and without
// deduplication, and checks that a mix of old and new IDs is classified exactly.
func runDedup(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		q, ok := b.System.(*peers.Queend)
		if !ok {
			return fmt.Errorf("%s does not detect duplicates", b.Name)
		}
		c := client.Caller{Target: b.Server().Target}
		defer c.Close()
		if err := c.Configure(ctx, offQueue, `{"dedupWindowSeconds":0}`); err != nil {
			return err
		}
		off := &load.Fixture{System: q.ToQueue(offQueue), Name: b.Name, Shape: b.Shape, Clock: b.Clock, Sent: make([]uint32, len(b.Sent))}
		if err := r.fillIDs(ctx, b, int64(b.Shape.Messages)); err != nil {
			return err
		}
		if err := r.compareDedup(ctx, f, found, b, off); err != nil {
			return err
		}
		found.Median = load.Medians(found.Rounds)
		r.say("pushing %d ids, half of them old", b.Shape.Again)
		if err := pushMixed(ctx, b, found.Median); err != nil {
			return err
		}
		var err error
		found.Checked, err = b.Verify(ctx, sampleSize(b))
		return err
	})
}

// fillStep is how many ids are pushed between two reports of progress.
const fillStep = 1_000_000

// fillIDs pushes until n ids are stored.
func (r *runner) fillIDs(ctx context.Context, b *load.Fixture, n int64) error {
	feeders, err := b.Connect(ctx, b.Shape.Flow())
	if err != nil {
		return err
	}
	defer load.CloseFeeders(feeders)
	for b.Total < n {
		r.say("%d ids of %d", b.Total, n)
		step := max(int64(b.Shape.Batch), min(fillStep, n-b.Total))
		if err := b.Run(ctx, feeders, load.Pace{Messages: step}, nil); err != nil {
			return err
		}
	}
	return nil
}

// compareDedup pushes to both queues in turn.
func (r *runner) compareDedup(ctx context.Context, f *scenarioFile, found *report.Result, on, off *load.Fixture) error {
	sides := []*load.Fixture{on, off}
	feeders := make([][]*load.Feeder, 2)
	for i, b := range sides {
		var err error
		if feeders[i], err = b.Connect(ctx, b.Shape.Flow()); err != nil {
			return err
		}
		defer load.CloseFeeders(feeders[i])
		if err := b.Run(ctx, feeders[i], load.Pace{Time: seconds(f.WarmUp)}, nil); err != nil {
			return err
		}
	}
	for i := range f.Rounds {
		var each [2]load.Metrics
		for j := range sides {
			side := (i + j) % 2
			m, err := sides[side].MeasurePush(ctx, feeders[side], load.Pace{Time: seconds(f.Seconds)})
			if err != nil {
				return err
			}
			each[side] = m
		}
		m := each[0]
		m["off_msg_per_s"] = each[1]["msg_per_s"]
		m["on_over_off"] = each[0]["msg_per_s"] / each[1]["msg_per_s"]
		found.Rounds = append(found.Rounds, m)
		r.say("round %d/%d on %.0f msg/s, off %.0f msg/s", i+1, f.Rounds, m["msg_per_s"], m["off_msg_per_s"])
	}
	return nil
}

// pushMixed pushes batches in which every second ID is an old one, and checks every result.
func pushMixed(ctx context.Context, b *load.Fixture, f load.Metrics) error {
	h, err := dedupProducer(ctx, b)
	if err != nil {
		return err
	}
	defer h.Close()
	if int(slices.Max(b.Sent)) < b.Shape.Batch {
		return fmt.Errorf("no partition has the %d messages that a batch of old and new ids needs", b.Shape.Batch)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	items := make([]load.Slot, b.Shape.Batch)
	took := load.NewLatencies()
	for left := b.Shape.Again; left > 0; left -= len(items) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		partition := uint32(rng.IntN(b.Shape.Partitions))
		had := b.Sent[partition]
		if int(had) < len(items) {
			continue
		}
		old := uint32(rng.IntN(int(had) - len(items)/2 + 1))
		for i := range items {
			items[i] = load.Slot{Partition: partition, Seq: old + uint32(i/2)}
			if i%2 == 1 {
				items[i].Seq = had + uint32(i/2)
			}
		}
		began := b.Clock.Now()
		if err := h.PushMixed(items); err != nil {
			return fmt.Errorf("partition %d, old ids from %d on, new ones from %d on: %w", partition, old, had, err)
		}
		took.Add(time.Duration(b.Clock.Now()-began), 1)
		b.Sent[partition] += uint32(len(items) / 2)
		b.Total += int64(len(items) / 2)
	}
	took.Into(f, "mixed_push")
	f["verdicts_checked"] = float64(b.Shape.Again)
	return nil
}

// sampleSize returns how many partitions are read back where reading all would take too long.
func sampleSize(b *load.Fixture) int { return min(max(1, len(b.Sent)/16), 100) }
