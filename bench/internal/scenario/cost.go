package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// baselinePartitions is the number of partitions of the fresh broker used for comparison.
const baselinePartitions = 64

// costProbe measures the broker's CPU time per message, for one point of a plot at a time.
type costProbe struct {
	r        *runner
	f        *scenarioFile
	messages int64 // messages per turn
}

// side is one broker of a comparison and the number of partitions that it is measured on.
type side struct {
	*load.Fixture
	partitions int
}

// at measures the cost of a message on n partitions of b, and on a fresh broker for comparison.
// Both run at the same time, because the machine's speed varies from second to second by more
// than the effect being measured.
func (c costProbe) at(ctx context.Context, b *load.Fixture, n int) (load.Metrics, error) {
	shape := b.Shape
	shape.Partitions = baselinePartitions
	dir := filepath.Join(c.r.Dir, "new")
	defer os.RemoveAll(dir) //nolint:errcheck // the run's directory is removed at the end
	baseline, err := c.r.Factory.Start(ctx, b.Name, dir, shape)
	if err != nil {
		return nil, err
	}
	defer baseline.End()
	own, fresh := side{b, n}, side{baseline, baselinePartitions}
	// Warm up the fresh broker, which has no background work yet.
	if _, err := c.turn(ctx, fresh); err != nil {
		return nil, err
	}
	var ofOwn, ofFresh []load.Metrics
	for range c.f.Rounds {
		found, err := c.turn(ctx, own, fresh)
		if err != nil {
			return nil, fmt.Errorf("%d partitions: %w", n, err)
		}
		ofOwn, ofFresh = append(ofOwn, found[0]), append(ofFresh, found[1])
	}
	point, base := load.Means(ofOwn), load.Means(ofFresh)
	for _, what := range []string{"push", "pop"} {
		cpu := what + "_cpu_us_per_msg"
		point["new_"+cpu] = base[cpu]
		point[what+"_cost"] = load.Round4(point[cpu] / base[cpu])
	}
	c.r.say("%d partitions, %d stored: push %.2f us, pop and ack %.2f us of the broker's CPU a message, %.2f and %.2f times those of a new one",
		n, b.Total, point["push_cpu_us_per_msg"], point["pop_cpu_us_per_msg"], point["push_cost"], point["pop_cost"])
	return point, baseline.Checker.Complete(baseline.Sent)
}

// turn pushes c.messages to every side, consumes them once all pushes are done, and then pauses
// the servers.
func (c costProbe) turn(ctx context.Context, sides ...side) ([]load.Metrics, error) {
	found := make([]load.Metrics, len(sides))
	feeders := make([][]*load.Feeder, len(sides))
	for i, s := range sides {
		if err := s.Server().Resume(); err != nil {
			return nil, err
		}
		how := s.Shape.Flow()
		how.Partitions = s.partitions
		var err error
		if feeders[i], err = s.Connect(ctx, how); err != nil {
			return nil, err
		}
		defer load.CloseFeeders(feeders[i])
		found[i] = load.Metrics{}
	}
	together := func(what string, work func(ctx context.Context, i int) (load.Metrics, error)) error {
		g, ctx := errgroup.WithContext(ctx)
		for i := range sides {
			g.Go(func() error {
				return c.spend(sides[i].Fixture, found[i], what, func() (load.Metrics, error) { return work(ctx, i) })
			})
		}
		return g.Wait()
	}
	err := together("push", func(ctx context.Context, i int) (load.Metrics, error) {
		return sides[i].MeasurePush(ctx, feeders[i], load.Pace{Messages: c.messages})
	})
	if err == nil {
		err = together("pop", func(ctx context.Context, i int) (load.Metrics, error) {
			return sides[i].MeasureDrain(ctx, sides[i].Shape.Consumption(load.DrainWait))
		})
	}
	for _, s := range sides {
		err = errors.Join(err, s.Server().Pause())
	}
	return found, err
}

// spend measures the CPU time of work, including the background work that it causes.
func (c costProbe) spend(b *load.Fixture, found load.Metrics, what string, work func() (load.Metrics, error)) error {
	before, err := b.Server().Usage()
	if err != nil {
		return err
	}
	done, err := work()
	if err != nil {
		return err
	}
	after, err := b.Server().WaitIdle()
	if err != nil {
		return err
	}
	found[what+"_cpu_us_per_msg"] = float64((after.CPU - before.CPU).Microseconds()) / float64(c.messages)
	found[what+"_per_s"] = done["msg_per_s"]
	for _, name := range []string{"push_p99_us", "take_p99_us", "rss_mb"} {
		if v, there := done[name]; there {
			found[name] = v
		}
	}
	return nil
}

// summarizeGrowth derives the result of a row from its points.
func summarizeGrowth(r *report.Result, points []load.Metrics) {
	last := points[len(points)-1]
	found := load.Metrics{"push_bend": bend(points, "push_cost"), "pop_bend": bend(points, "pop_cost")}
	for name, v := range last {
		if name != "x" {
			found[name] = v
		}
	}
	r.Rounds = []load.Metrics{found}
	r.Median = load.Medians(r.Rounds)
}

// bend returns the largest ratio of the cost at one point to the cost at an earlier point.
func bend(points []load.Metrics, metric string) float64 {
	worst := 1.0
	for i, p := range points {
		for _, before := range points[:i] {
			if before[metric] > 0 {
				worst = max(worst, p[metric]/before[metric])
			}
		}
	}
	return load.Round4(worst)
}
