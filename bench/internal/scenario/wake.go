package scenario

import (
	"context"
	"errors"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// runWake measures how quickly a waiting consumer receives a message, with one consumer per
// partition, and how much CPU time waiting consumers cost while nothing is pushed.
func runWake(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.oneByOne(ctx, f, r.wake)
}

// oneByOne measures the entries of a row one after the other. An error of measure voids that entry.
func (r *runner) oneByOne(ctx context.Context, f *scenarioFile, measure func(context.Context, *scenarioFile, *load.Fixture, *report.Result) error) ([]report.Result, error) {
	var results []report.Result
	for _, e := range f.Entries {
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return nil, err
		}
		if b != nil {
			err := measure(ctx, f, b, &found)
			b.End()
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
func (r *runner) wake(ctx context.Context, f *scenarioFile, b *load.Fixture, found *report.Result) error {
	how := b.Shape.Consumption(time.Minute)
	how.Consumers, how.Batch, how.Pinned = b.Shape.Partitions, 1, true
	feeders, err := b.Connect(ctx, b.Shape.Flow())
	if err != nil {
		return err
	}
	defer load.CloseFeeders(feeders)
	c, err := b.ConnectConsumers(ctx, how)
	if err != nil {
		return err
	}
	defer c.Close()
	ended := make(chan error, 1)
	go func() { ended <- c.Work(ctx) }()
	// The first message creates each partition and its consumer's cursor.
	if err := b.Run(ctx, feeders, load.Pace{Pass: true}, nil); err != nil {
		return err
	}
	if err := c.WaitForAll(ctx, ended); err != nil {
		return err
	}
	r.say("%s: %d consumers parked, nothing comes", found.Entry, how.Consumers)
	// Stay idle for as long as all rounds together. Work that a server does once after becoming
	// idle, such as the broker's checkpoint after ten seconds, is then always included.
	idle, err := idleCPU(ctx, b, seconds(f.Seconds*float64(f.Rounds)))
	if err != nil {
		return err
	}
	for i := range f.Rounds {
		m, err := measureWake(ctx, b, c, feeders, load.Pace{Time: seconds(f.Seconds), Rate: b.Shape.Rate}, ended)
		if err != nil {
			return err
		}
		m["idle_cpu_pct"] = idle
		found.Rounds = append(found.Rounds, m)
		r.say("round %d/%d %s wake p50 %.0f us", i+1, f.Rounds, found.Entry, m["e2e_p50_us"])
	}
	found.Median = load.Medians(found.Rounds)
	found.Checked = b.Checker.Total.Load()
	return b.Checker.Complete(b.Sent)
}

// idleCPU returns the CPU use of the idle server, in percent of one core.
func idleCPU(ctx context.Context, b *load.Fixture, d time.Duration) (float64, error) {
	time.Sleep(time.Second) // let the last acks complete
	before, err := b.Server().Usage()
	if err != nil {
		return 0, err
	}
	began := time.Now()
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	after, err := b.Server().Usage()
	return load.Round4(100 * (after.CPU - before.CPU).Seconds() / time.Since(began).Seconds()), err
}

// measureWake pushes single messages to waiting consumers.
func measureWake(ctx context.Context, b *load.Fixture, c *load.ConsumerPool, feeders []*load.Feeder, p load.Pace, ended <-chan error) (load.Metrics, error) {
	c.Ends.Reset()
	pushes := load.NewLatencies()
	m, err := b.Meter()
	if err != nil {
		return nil, err
	}
	before := b.Total
	if err := b.Run(ctx, feeders, p, pushes); err != nil {
		return nil, err
	}
	if err := c.WaitForAll(ctx, ended); err != nil {
		return nil, err
	}
	f, err := m.Stop(b.Total-before, 0)
	if err != nil {
		return nil, err
	}
	pushes.Into(f, "push")
	c.Ends.Into(f, "e2e")
	f["wake_over_push_p50_us"] = f["e2e_p50_us"] - f["push_p50_us"]
	return f, nil
}
