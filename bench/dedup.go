package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// offQueue is a queue with deduplication turned off.
const offQueue = "benchoff"

// runDedup stores a large number of IDs, compares the push rates with and without
// deduplication, and checks that a mix of old and new IDs is classified exactly.
func runDedup(ctx context.Context, r *runner, f *scenarioFile) ([]result, error) {
	return r.one(ctx, f, func(b *fixture, found *result) error {
		q, ok := b.system.(*queend)
		if !ok {
			return fmt.Errorf("%s does not detect duplicates", b.name)
		}
		c := caller{target: b.server().target}
		defer c.close()
		if err := c.configure(ctx, offQueue, `{"dedupWindowSeconds":0}`); err != nil {
			return err
		}
		off := &fixture{system: q.toQueue(offQueue), name: b.name, shape: b.shape, clock: b.clock, sent: make([]uint32, len(b.sent))}
		if err := r.fillIDs(ctx, b); err != nil {
			return err
		}
		if err := r.compareDedup(ctx, f, found, b, off); err != nil {
			return err
		}
		found.Median = medians(found.Rounds)
		r.say("pushing %d ids, half of them old", b.shape.Again)
		if err := pushMixed(ctx, b, found.Median); err != nil {
			return err
		}
		return checkSample(ctx, b, found)
	})
}

// fillIDs stores the ids.
func (r *runner) fillIDs(ctx context.Context, b *fixture) error {
	feeders, err := b.connect(ctx, b.shape.flow())
	if err != nil {
		return err
	}
	defer closeFeeders(feeders)
	for b.total < int64(b.shape.Messages) {
		r.say("%d ids of %d", b.total, b.shape.Messages)
		if err := b.run(ctx, feeders, pace{messages: int64(max(b.shape.Batch, b.shape.Messages/20))}, nil); err != nil {
			return err
		}
	}
	return nil
}

// compareDedup pushes to both queues in turn.
func (r *runner) compareDedup(ctx context.Context, f *scenarioFile, found *result, on, off *fixture) error {
	sides := []*fixture{on, off}
	feeders := make([][]*feeder, 2)
	for i, b := range sides {
		var err error
		if feeders[i], err = b.connect(ctx, b.shape.flow()); err != nil {
			return err
		}
		defer closeFeeders(feeders[i])
		if err := b.run(ctx, feeders[i], pace{time: seconds(f.WarmUp)}, nil); err != nil {
			return err
		}
	}
	for i := range f.Rounds {
		var each [2]metrics
		for j := range sides {
			side := (i + j) % 2
			m, err := sides[side].measurePush(ctx, feeders[side], pace{time: seconds(f.Seconds)})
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
func pushMixed(ctx context.Context, b *fixture, f metrics) error {
	p, err := b.producer(ctx, b.shape.Batch)
	if err != nil {
		return err
	}
	h := p.(*httpProducer)
	defer h.close()
	rng := rand.New(rand.NewPCG(1, 2))
	items := make([]slot, b.shape.Batch)
	took := newLatencies()
	for left := b.shape.Again; left > 0; left -= len(items) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		partition := uint32(rng.IntN(b.shape.Partitions))
		had := b.sent[partition]
		if int(had) < len(items) {
			continue
		}
		old := uint32(rng.IntN(int(had) - len(items)/2 + 1))
		for i := range items {
			items[i] = slot{partition, old + uint32(i/2)}
			if i%2 == 1 {
				items[i].seq = had + uint32(i/2)
			}
		}
		began := b.clock.now()
		if err := h.pushMixed(items); err != nil {
			return fmt.Errorf("partition %d, old ids from %d on, new ones from %d on: %w", partition, old, had, err)
		}
		took.add(time.Duration(b.clock.now()-began), 1)
		b.sent[partition] += uint32(len(items) / 2)
		b.total += int64(len(items) / 2)
	}
	took.into(f, "mixed_push")
	f["verdicts_checked"] = float64(b.shape.Again)
	return nil
}

// sampled is how many partitions are read back.
const sampled = 100

// checkSample reads some partitions to the end and checks that each message is stored once.
func checkSample(ctx context.Context, b *fixture, found *result) error {
	partitions := min(sampled, b.shape.Partitions)
	all := newChecker(partitions, true)
	err := b.audit(ctx, partitions, func(payload []byte) error {
		s, _, err := readPayload(payload)
		if err != nil {
			return err
		}
		return all.take(s)
	})
	if err != nil {
		return err
	}
	found.Checked = all.total.Load()
	return all.complete(b.sent[:partitions])
}
