package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"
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
	*fixture
	partitions int
}

// at measures the cost of a message on n partitions of b, and on a fresh broker for comparison.
// Both run at the same time, because the machine's speed varies from second to second by more
// than the effect being measured.
func (c costProbe) at(ctx context.Context, b *fixture, n int) (metrics, error) {
	shape := b.shape
	shape.Partitions = baselinePartitions
	dir := filepath.Join(c.r.dir, "new")
	defer os.RemoveAll(dir)
	baseline, err := c.r.factory.start(ctx, b.name, dir, shape)
	if err != nil {
		return nil, err
	}
	defer baseline.end()
	own, fresh := side{b, n}, side{baseline, baselinePartitions}
	// Warm up the fresh broker, which has no background work yet.
	if _, err := c.turn(ctx, fresh); err != nil {
		return nil, err
	}
	var ofOwn, ofFresh []metrics
	for range c.f.Rounds {
		found, err := c.turn(ctx, own, fresh)
		if err != nil {
			return nil, fmt.Errorf("%d partitions: %w", n, err)
		}
		ofOwn, ofFresh = append(ofOwn, found[0]), append(ofFresh, found[1])
	}
	point, base := means(ofOwn), means(ofFresh)
	for _, what := range []string{"push", "pop"} {
		cpu := what + "_cpu_us_per_msg"
		point["new_"+cpu] = base[cpu]
		point[what+"_cost"] = round4(point[cpu] / base[cpu])
	}
	c.r.say("%d partitions, %d stored: push %.2f us, pop and ack %.2f us of the broker's CPU a message, %.2f and %.2f times those of a new one",
		n, b.total, point["push_cpu_us_per_msg"], point["pop_cpu_us_per_msg"], point["push_cost"], point["pop_cost"])
	return point, baseline.checker.complete(baseline.sent)
}

// turn pushes c.messages to every side, consumes them once all pushes are done, and then pauses
// the servers.
func (c costProbe) turn(ctx context.Context, sides ...side) ([]metrics, error) {
	found := make([]metrics, len(sides))
	feeders := make([][]*feeder, len(sides))
	for i, s := range sides {
		if err := s.server().resume(); err != nil {
			return nil, err
		}
		how := s.shape.flow()
		how.partitions = s.partitions
		var err error
		if feeders[i], err = s.connect(ctx, how); err != nil {
			return nil, err
		}
		defer closeFeeders(feeders[i])
		found[i] = metrics{}
	}
	together := func(what string, work func(ctx context.Context, i int) (metrics, error)) error {
		g, ctx := errgroup.WithContext(ctx)
		for i := range sides {
			g.Go(func() error {
				return c.spend(sides[i].fixture, found[i], what, func() (metrics, error) { return work(ctx, i) })
			})
		}
		return g.Wait()
	}
	err := together("push", func(ctx context.Context, i int) (metrics, error) {
		return sides[i].measurePush(ctx, feeders[i], pace{messages: c.messages})
	})
	if err == nil {
		err = together("pop", func(ctx context.Context, i int) (metrics, error) {
			return sides[i].measureDrain(ctx, sides[i].shape.consumption(drainWait))
		})
	}
	for _, s := range sides {
		err = errors.Join(err, s.server().pause())
	}
	return found, err
}

// spend measures the CPU time of work, including the background work that it causes.
func (c costProbe) spend(b *fixture, found metrics, what string, work func() (metrics, error)) error {
	before, err := b.server().usage()
	if err != nil {
		return err
	}
	done, err := work()
	if err != nil {
		return err
	}
	after, err := b.server().waitIdle()
	if err != nil {
		return err
	}
	found[what+"_cpu_us_per_msg"] = float64((after.cpu - before.cpu).Microseconds()) / float64(c.messages)
	found[what+"_per_s"] = done["msg_per_s"]
	for _, name := range []string{"push_p99_us", "take_p99_us", "rss_mb"} {
		if v, there := done[name]; there {
			found[name] = v
		}
	}
	return nil
}

// summarizeGrowth derives the result of a row from its points.
func summarizeGrowth(r *result, points []metrics) {
	last := points[len(points)-1]
	found := metrics{"push_bend": bend(points, "push_cost"), "pop_bend": bend(points, "pop_cost")}
	for name, v := range last {
		if name != "x" {
			found[name] = v
		}
	}
	r.Rounds = []metrics{found}
	r.Median = medians(r.Rounds)
}

// bend returns the largest ratio of the cost at one point to the cost at an earlier point.
func bend(points []metrics, metric string) float64 {
	worst := 1.0
	for i, p := range points {
		for _, before := range points[:i] {
			if before[metric] > 0 {
				worst = max(worst, p[metric]/before[metric])
			}
		}
	}
	return round4(worst)
}
