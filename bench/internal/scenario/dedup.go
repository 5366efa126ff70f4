package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/peers"
)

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
