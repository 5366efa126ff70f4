package main

import "context"

// After creating at least settlePartitions partitions, the run waits for the background work
// they cause, which would otherwise count as a cost of the next messages.
const settlePartitions = 50_000

// runGrowth measures the cost of a message while the number of partitions grows
// tenfold from point to point.
func runGrowth(ctx context.Context, r *runner, f *scenarioFile) ([]result, error) {
	return r.one(ctx, f, func(b *fixture, found *result) error {
		var points []metrics
		c := costProbe{r, f, int64(b.shape.Messages)}
		have := 0
		for n := 10; n <= b.shape.Partitions; n *= 10 {
			if err := grow(ctx, b, have, n); err != nil {
				return err
			}
			if n-have >= settlePartitions {
				if err := r.settle(ctx); err != nil {
					return err
				}
			}
			if have == 0 { // warm up
				if _, err := c.turn(ctx, side{b, n}); err != nil {
					return err
				}
			}
			have = n
			p, err := c.at(ctx, b, n)
			if err != nil {
				return err
			}
			p["x"] = float64(n)
			points = append(points, p)
		}
		found.Series = map[string][]metrics{"partitions": points}
		summarizeGrowth(found, points)
		found.Checked = b.checker.total.Load()
		return b.checker.complete(b.sent)
	})
}

// grow creates partitions until there are n, each with one message that the group has acked.
func grow(ctx context.Context, b *fixture, have, n int) error {
	if err := b.server().resume(); err != nil {
		return err
	}
	batch := min(b.shape.Batch, n-have)
	feeders, err := b.connect(ctx, flow{batch: batch, spread: batch, connections: min(b.shape.Connections, max(1, (n-have)/batch)), first: have, partitions: n - have})
	if err != nil {
		return err
	}
	defer closeFeeders(feeders)
	if err := b.run(ctx, feeders, pace{pass: true}, nil); err != nil {
		return err
	}
	how := b.shape.consumption(drainWait)
	how.takeFrom = 64
	_, err = b.measureDrain(ctx, how)
	return err
}
