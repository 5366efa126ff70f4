package scenario

import (
	"context"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// After creating at least settlePartitions partitions, the run waits for the background work
// they cause, which would otherwise count as a cost of the next messages.
const settlePartitions = 50_000

// growthStep is the number of partitions at the first point, and the factor between two points.
const growthStep = 100

// runGrowth measures the cost of a message while the number of partitions grows.
func runGrowth(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		var points []load.Metrics
		c := costProbe{r, f, int64(b.Shape.Messages)}
		have := 0
		for n := growthStep; n <= b.Shape.Partitions; n *= growthStep {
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
		found.Series = map[string][]load.Metrics{"partitions": points}
		summarizeGrowth(found, points)
		found.Checked = b.Checker.Total.Load()
		return b.Checker.Complete(b.Sent)
	})
}

// grow creates partitions until there are n, each with one message that the group has acked.
func grow(ctx context.Context, b *load.Fixture, have, n int) error {
	if err := b.Server().Resume(); err != nil {
		return err
	}
	batch := min(b.Shape.Batch, n-have)
	feeders, err := b.Connect(ctx, load.Flow{Batch: batch, Spread: batch, Connections: min(b.Shape.Connections, max(1, (n-have)/batch)), First: have, Partitions: n - have})
	if err != nil {
		return err
	}
	defer load.CloseFeeders(feeders)
	if err := b.Run(ctx, feeders, load.Pace{Pass: true}, nil); err != nil {
		return err
	}
	how := b.Shape.Consumption(load.DrainWait)
	how.TakeFrom = 64
	_, err = b.MeasureDrain(ctx, how)
	return err
}
