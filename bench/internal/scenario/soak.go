package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

const (
	soakShare    = 0.5 // fraction of the ceiling at which the soak runs
	soakPoints   = 100 // the soak is divided into this many intervals
	soakWindows  = 5   // and it lasts this many times as long as messages and ids are kept
	soakCeilings = 18  // how often the ceiling is measured
)

// runSoak gives one broker the loads of all entries together. The first runs at a share of its ceiling, which another
// broker has shown, and the others at their rates.
func runSoak(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var ceilings []float64
	results, err := r.withMix(ctx, f, func(ctx context.Context, m *mix) (err error) {
		ceilings, err = r.measureCeilings(ctx, m, seconds(f.WarmUp))
		return err
	})
	if err != nil || results[0].Void != "" {
		return results, err
	}
	return r.withMix(ctx, f, func(ctx context.Context, m *mix) error {
		if err := r.soak(ctx, m, seconds(f.Seconds)/soakPoints, soakShare*load.Median(ceilings)); err != nil {
			return err
		}
		found := m.results[0].Median
		found["ceiling_msg_per_s"] = load.Round4(load.Median(ceilings))
		found["ceiling_lowest_msg_per_s"] = load.Round4(slices.Min(ceilings))
		found["ceiling_highest_msg_per_s"] = load.Round4(slices.Max(ceilings))
		return nil
	})
}

// measureCeilings measures several times how fast the first load can be pushed and consumed beside the others.
func (r *runner) measureCeilings(ctx context.Context, m *mix, each time.Duration) (rates []float64, err error) {
	for range 1 + soakCeilings {
		began := time.Now()
		found, err := m.measure(ctx, each, 0)
		if err == nil {
			err = m.loads[0].CatchUp(ctx)
		}
		if err != nil {
			return nil, err
		}
		rates = append(rates, found[0]["messages"]/time.Since(began).Seconds())
		r.say("ceiling %.0f msg/s", rates[len(rates)-1])
	}
	return rates[1:], nil // the first warms up
}

// soak runs the loads, and fills in their results.
func (r *runner) soak(ctx context.Context, m *mix, interval time.Duration, rate float64) error {
	for i := range soakPoints {
		found, err := m.measure(ctx, interval, rate)
		if err != nil {
			return err
		}
		p := found[0]
		p["x"] = float64(i+1) * interval.Minutes()
		if err := measureState(ctx, m.loads[0].Fixture, p); err != nil {
			return err
		}
		for n := range found {
			m.results[n].Rounds = append(m.results[n].Rounds, found[n])
		}
		r.say("%d/%d at %.0f msg/s: end-to-end p99 %.1f ms (push %.1f), RSS %.0f MB, disk %.0f MB, %.0f runs, %.1f %% stolen",
			i+1, soakPoints, p["msg_per_s"], p["e2e_p99_us"]/1000, p["push_p99_us"]/1000, p["rss_mb"], p["disk_mb"], p["runs"], p["stolen_pct"])
	}
	if at, err := scrape(ctx, m.loads[0].Fixture, "queend_backup_gap_timestamp_seconds"); err != nil || at != 0 {
		return errors.Join(err, errors.New("the continuous backup is not known to be without a gap"))
	}
	if err := m.finish(ctx); err != nil {
		return err
	}
	for n := range m.results {
		summarizeSoak(&m.results[n], n == 0)
	}
	return nil
}

// measureState adds the size of the broker's state, and the lag of its backup.
func measureState(ctx context.Context, b *load.Fixture, p load.Metrics) (err error) {
	if err := measureFootprint(b, p, b.Total, "message"); err != nil {
		return err
	}
	delete(p, "disk_bytes_per_message") // retention deletes them
	for name, series := range map[string]string{"runs": "queend_segment_runs", "backup_lag_s": "queend_backup_lag_seconds"} {
		if p[name], err = scrape(ctx, b, series); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// summarizeSoak computes the figures of one load from its points. The first load also has those of the whole broker.
func summarizeSoak(result *report.Result, first bool) {
	points := result.Rounds
	found := load.Medians(points[soakPoints/soakWindows:])
	result.Median = found
	found["p99_highest_us"] = max(slices.Max(valuesOf(points, "push_p99_us")), slices.Max(valuesOf(points, "e2e_p99_us")))
	if !first {
		for _, name := range []string{"server_cpu_us_per_msg", "loader_cpu_us_per_msg", "written_bytes_per_msg", "rss_mb", "stolen_pct"} {
			delete(found, name)
		}
		return
	}
	delete(found, "x")
	found["backup_lag_highest_s"] = slices.Max(valuesOf(points, "backup_lag_s"))
	result.Series = map[string][]load.Metrics{"minutes": points}
	for _, name := range []string{"rss_mb", "disk_mb", "e2e_p99_us"} {
		found[name+"_drift"], found[name+"_peak"] = flatness(valuesOf(points, name))
	}
}

// flatness leaves out the first window, which fills. drift compares the medians of the last window and the second, and
// peak the highest value with the median of all.
func flatness(values []float64) (drift, peak float64) {
	window := len(values) / soakWindows
	full := values[window:]
	drift = load.Median(full[len(full)-window:]) / load.Median(full[:window])
	return load.Round4(drift), load.Round4(slices.Max(full) / load.Median(full))
}

func valuesOf(points []load.Metrics, name string) (values []float64) {
	for _, p := range points {
		values = append(values, p[name])
	}
	return values
}
