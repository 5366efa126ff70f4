package main

import (
	"context"
	"errors"
	"time"
)

// runWake measures how quickly a waiting consumer receives a message, with one consumer per
// partition, and how much CPU time waiting consumers cost while nothing is pushed.
func runWake(ctx context.Context, r *runner, f *scenarioFile) ([]result, error) {
	var results []result
	for _, e := range f.Entries {
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return nil, err
		}
		if b != nil {
			err := r.wake(ctx, f, b, &found)
			b.end()
			if ctx.Err() != nil {
				return nil, errors.Join(err, context.Cause(ctx))
			}
			if err != nil {
				found.Void = err.Error()
			}
		}
		results = append(results, found)
	}
	return results, nil
}

// wake measures one system.
func (r *runner) wake(ctx context.Context, f *scenarioFile, b *fixture, found *result) error {
	how := b.shape.consumption(time.Minute)
	how.consumers, how.batch, how.pinned = b.shape.Partitions, 1, true
	feeders, err := b.connect(ctx, b.shape.flow())
	if err != nil {
		return err
	}
	defer closeFeeders(feeders)
	c, err := b.connectConsumers(ctx, how)
	if err != nil {
		return err
	}
	defer c.close()
	ended := make(chan error, 1)
	go func() { ended <- c.work(ctx) }()
	// The first message creates each partition and its consumer's cursor.
	if err := b.run(ctx, feeders, pace{pass: true}, nil); err != nil {
		return err
	}
	if err := c.waitForAll(ctx, ended); err != nil {
		return err
	}
	r.say("%s: %d consumers parked, nothing comes", found.Entry, how.consumers)
	// Stay idle for as long as all rounds together. Work that a server does once after becoming
	// idle, such as the broker's checkpoint after ten seconds, is then always included.
	idle, err := idleCPU(ctx, b, seconds(f.Seconds*float64(f.Rounds)))
	if err != nil {
		return err
	}
	for i := range f.Rounds {
		m, err := measureWake(ctx, b, c, feeders, pace{time: seconds(f.Seconds), rate: b.shape.Rate}, ended)
		if err != nil {
			return err
		}
		m["idle_cpu_pct"] = idle
		found.Rounds = append(found.Rounds, m)
		r.say("round %d/%d %s wake p50 %.0f us", i+1, f.Rounds, found.Entry, m["e2e_p50_us"])
	}
	found.Median = medians(found.Rounds)
	found.Checked = b.checker.total.Load()
	return b.checker.complete(b.sent)
}

// idleCPU returns the CPU use of the idle server, in percent of one core.
func idleCPU(ctx context.Context, b *fixture, d time.Duration) (float64, error) {
	time.Sleep(time.Second) // let the last acks complete
	before, err := b.server().usage()
	if err != nil {
		return 0, err
	}
	began := time.Now()
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	after, err := b.server().usage()
	return round4(100 * (after.cpu - before.cpu).Seconds() / time.Since(began).Seconds()), err
}

// measureWake pushes single messages to waiting consumers.
func measureWake(ctx context.Context, b *fixture, c *consumerPool, feeders []*feeder, p pace, ended <-chan error) (metrics, error) {
	c.ends.reset()
	pushes := newLatencies()
	m, err := b.meter()
	if err != nil {
		return nil, err
	}
	before := b.total
	if err := b.run(ctx, feeders, p, pushes); err != nil {
		return nil, err
	}
	if err := c.waitForAll(ctx, ended); err != nil {
		return nil, err
	}
	f, err := m.stop(b.total-before, 0)
	if err != nil {
		return nil, err
	}
	pushes.into(f, "push")
	c.ends.into(f, "e2e")
	f["wake_over_push_p50_us"] = f["e2e_p50_us"] - f["push_p50_us"]
	return f, nil
}
