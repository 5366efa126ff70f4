package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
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
		if err := r.fillIDs(ctx, b); err != nil {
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
		return checkSample(ctx, b, found)
	})
}

// fillIDs stores the ids.
func (r *runner) fillIDs(ctx context.Context, b *load.Fixture) error {
	feeders, err := b.Connect(ctx, b.Shape.Flow())
	if err != nil {
		return err
	}
	defer load.CloseFeeders(feeders)
	for b.Total < int64(b.Shape.Messages) {
		r.say("%d ids of %d", b.Total, b.Shape.Messages)
		if err := b.Run(ctx, feeders, load.Pace{Messages: int64(max(b.Shape.Batch, b.Shape.Messages/20))}, nil); err != nil {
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
	p, err := b.Producer(ctx, b.Shape.Batch)
	if err != nil {
		return err
	}
	h := p.(*peers.HTTPProducer)
	defer h.Close()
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

// sampled is how many partitions are read back.
const sampled = 100

// checkSample reads some partitions to the end and checks that each message is stored once.
func checkSample(ctx context.Context, b *load.Fixture, found *report.Result) error {
	partitions := min(sampled, b.Shape.Partitions)
	all := load.NewChecker(partitions, true)
	err := b.Audit(ctx, partitions, func(payload []byte) error {
		s, _, err := load.ReadPayload(payload)
		if err != nil {
			return err
		}
		return all.Take(s)
	})
	if err != nil {
		return err
	}
	found.Checked = all.Total.Load()
	return all.Complete(b.Sent[:partitions])
}
