package main

import "context"

// storedPoints is how many times the cost is measured while messages accumulate.
const storedPoints = 10

// runStored stores and acks a large number of messages, measures the cost per message along the
// way, and measures memory and disk use at the end.
func runStored(ctx context.Context, r *runner, f *scenarioFile) ([]result, error) {
	return r.one(ctx, f, func(b *fixture, found *result) error {
		c := costProbe{r, f, int64(b.shape.Messages / storedPoints / f.Rounds)}
		if _, err := c.turn(ctx, side{b, b.shape.Partitions}); err != nil { // warm up
			return err
		}
		var points []metrics
		for b.total < int64(b.shape.Messages) {
			x := b.total
			p, err := c.at(ctx, b, b.shape.Partitions)
			if err != nil {
				return err
			}
			p["x"] = float64(x)
			points = append(points, p)
		}
		found.Series = map[string][]metrics{"stored": points}
		summarizeGrowth(found, points)
		if err := b.server().resume(); err != nil {
			return err
		}
		if err := r.settle(ctx); err != nil {
			return err
		}
		if err := measureFootprint(b, found.Median, b.total, "message"); err != nil {
			return err
		}
		found.Checked = b.checker.total.Load()
		if err := b.checker.complete(b.sent); err != nil {
			return err
		}
		return measureRestart(ctx, b, found.Median)
	})
}
