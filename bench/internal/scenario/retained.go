package scenario

import (
	"context"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// runRetained measures the memory that further messages take in partitions that already exist.
func runRetained(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		first := load.Metrics{}
		if err := r.fillIDs(ctx, b, int64(b.Shape.Partitions)); err != nil {
			return err
		}
		if err := r.measureRestartedAndIdle(ctx, b, first); err != nil {
			return err
		}
		further := int64(b.Shape.Messages) - b.Total
		m, err := r.measureFilling(ctx, b, further)
		if err != nil {
			return err
		}
		if err := r.measureRestartedAndIdle(ctx, b, m); err != nil {
			return err
		}
		m["rss_bytes_per_further_message"] = (m["rss_mb"] - first["rss_mb"]) * (1 << 20) / float64(further)
		found.Rounds = []load.Metrics{m}
		found.Median = load.Medians(found.Rounds)
		found.Checked, err = b.Verify(ctx, sampleSize(b))
		return err
	})
}

// measureRestartedAndIdle measures the footprint of a broker whose memory includes neither caches
// nor the garbage of its start.
func (r *runner) measureRestartedAndIdle(ctx context.Context, b *load.Fixture, m load.Metrics) error {
	if err := measureRestart(ctx, b, m); err != nil {
		return err
	}
	if err := r.awaitJoins(ctx, b); err != nil {
		return err
	}
	return measureFootprint(b, m, b.Total, "message")
}

// measureFilling pushes messages. Its CPU time and written bytes include the background work.
func (r *runner) measureFilling(ctx context.Context, b *load.Fixture, messages int64) (load.Metrics, error) {
	meter, err := b.Meter()
	if err != nil {
		return nil, err
	}
	if err := r.fillIDs(ctx, b, b.Total+messages); err != nil {
		return nil, err
	}
	end := b.Clock.Now()
	if err := r.awaitJoins(ctx, b); err != nil {
		return nil, err
	}
	return meter.Stop(messages, end)
}

// awaitJoins waits until the broker has been idle for long enough to return its free memory.
func (r *runner) awaitJoins(ctx context.Context, b *load.Fixture) error {
	if r.quick {
		return r.settle(ctx)
	}
	for {
		r.say("waiting for the joins")
		if percent, err := idleCPU(ctx, b, settleTime/2); err != nil || percent < 2 {
			return err
		}
	}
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
