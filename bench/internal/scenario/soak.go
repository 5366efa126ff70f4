package scenario

import (
	"context"
	"slices"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

const (
	soakShare    = 0.6 // fraction of the maximum rate at which the soak runs
	soakSlices   = 30  // the soak is divided into this many intervals, one point each
	soakCeilings = 18  // how often the maximum rate is measured
)

// runSoak finds the maximum rate of simultaneous pushing and consuming, runs at 60 % of it for
// a long time with retention on, and compares the end with the beginning.
func runSoak(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		if err := retainBriefly(ctx, b); err != nil {
			return err
		}
		slice := seconds(f.Seconds) / soakSlices
		how := b.Shape.Consumption(min(time.Second, max(slice, load.DrainWait)))
		feeders, err := b.Connect(ctx, b.Shape.Flow())
		if err != nil {
			return err
		}
		defer load.CloseFeeders(feeders)
		tops, err := measureCeilings(ctx, b, r, feeders, seconds(f.WarmUp), how)
		if err != nil {
			return err
		}
		ceiling := load.Median(tops)
		rate := soakShare * ceiling
		var points []load.Metrics
		for i := range soakSlices {
			p, err := b.MeasureBoth(ctx, feeders, load.Pace{Time: slice, Rate: rate}, how)
			if err != nil {
				return err
			}
			if err := measureFootprint(b, p, b.Total, "message"); err != nil {
				return err
			}
			delete(p, "disk_bytes_per_message") // retention has deleted most of them
			p["x"] = float64(i+1) * slice.Minutes()
			points = append(points, p)
			r.say("%d/%d at %.0f msg/s: end-to-end p99 %.1f ms, RSS %.0f MB, disk %.0f MB, %.1f %% stolen",
				i+1, soakSlices, rate, p["e2e_p99_us"]/1000, p["rss_mb"], p["disk_mb"], p["stolen_pct"])
		}
		found.Series = map[string][]load.Metrics{"minutes": points}
		found.Rounds = points
		found.Median = load.Medians(points)
		delete(found.Median, "x")
		found.Median["ceiling_msg_per_s"] = load.Round4(ceiling)
		found.Median["ceiling_lowest_msg_per_s"] = load.Round4(slices.Min(tops))
		found.Median["ceiling_highest_msg_per_s"] = load.Round4(slices.Max(tops))
		for _, name := range []string{"rss_mb", "disk_mb", "e2e_p99_us"} {
			found.Median[name+"_drift"] = drift(points, name)
		}
		if err := r.againstYoung(ctx, b, slice, rate, found.Median); err != nil {
			return err
		}
		found.Checked = b.Checker.Total.Load()
		return b.Checker.Complete(b.Sent)
	})
}

// retainBriefly configures retention so that the stored messages reach their steady size within
// two minutes. Their ids stay for the default deduplication window.
func retainBriefly(ctx context.Context, b *load.Fixture) error {
	c := client.Caller{Target: b.Server().Target}
	defer c.Close()
	return c.Configure(ctx, peers.Queue, `{"leaseTime":60,"retentionEnabled":true,"completedRetentionSeconds":60}`)
}

// measureCeilings measures the maximum rate of simultaneous pushing and consuming several
// times, each for the given duration.
func measureCeilings(ctx context.Context, b *load.Fixture, r *runner, feeders []*load.Feeder, each time.Duration, how load.Consumption) ([]float64, error) {
	var found []float64
	for i := range 1 + soakCeilings {
		top, err := b.MeasureBoth(ctx, feeders, load.Pace{Time: each}, how)
		if err != nil {
			return nil, err
		}
		r.say("ceiling %.0f msg/s", top["msg_per_s"])
		if i > 0 { // the first warms up
			found = append(found, top["msg_per_s"])
		}
	}
	return found, nil
}

// drift returns the ratio of the last sixth of the points to the second sixth. In a 30-minute
// soak, that compares the last five minutes with minutes five to ten.
func drift(points []load.Metrics, name string) float64 {
	n := len(points) / 6
	var early, late []float64
	for i := range n {
		early = append(early, points[n+i][name])
		late = append(late, points[len(points)-n+i][name])
	}
	if load.Median(early) == 0 {
		return 0
	}
	return load.Round4(load.Median(late) / load.Median(early))
}
