package scenario

import (
	"context"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// storedPoints is how many times the cost is measured while messages accumulate.
const storedPoints = 10

// runStored stores and acks a large number of messages, measures the cost per message along the
// way, and measures memory and disk use at the end.
func runStored(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		c := costProbe{r, f, int64(b.Shape.Messages / storedPoints / f.Rounds)}
		if _, err := c.turn(ctx, side{b, b.Shape.Partitions}); err != nil { // warm up
			return err
		}
		var points []load.Metrics
		for b.Total < int64(b.Shape.Messages) {
			x := b.Total
			p, err := c.at(ctx, b, b.Shape.Partitions)
			if err != nil {
				return err
			}
			p["x"] = float64(x)
			points = append(points, p)
		}
		found.Series = map[string][]load.Metrics{"stored": points}
		summarizeGrowth(found, points)
		if err := b.Server().Resume(); err != nil {
			return err
		}
		if err := r.settle(ctx); err != nil {
			return err
		}
		if err := measureFootprint(b, found.Median, b.Total, "message"); err != nil {
			return err
		}
		found.Checked = b.Checker.Total.Load()
		if err := b.Checker.Complete(b.Sent); err != nil {
			return err
		}
		return measureRestart(ctx, b, found.Median)
	})
}
