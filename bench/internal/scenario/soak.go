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
	soakPoints  = 100 // the soak is divided into this many intervals
	soakWindows = 5   // and it lasts this many times as long as messages and ids are kept
)

// runSoak gives one broker the loads of all entries together, each at its rate.
func runSoak(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.withMix(ctx, f, func(ctx context.Context, m *mix) error {
		return r.soak(ctx, m, seconds(f.Seconds)/soakPoints)
	})
}

// soak runs the loads, and fills in their results.
func (r *runner) soak(ctx context.Context, m *mix, interval time.Duration) error {
	for i := range soakPoints {
		found, err := m.measure(ctx, interval)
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
		r.say("%d/%d at %s", i+1, soakPoints, m.describe(found))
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

// describe returns the progress line for one measurement of all loads.
func (m *mix) describe(found []load.Metrics) string {
	p := found[0]
	latencies := fmt.Sprintf("push %.1f", p["push_p99_us"]/1000)
	for n, other := range found[1:] {
		p99 := max(other["push_p99_us"], other["e2e_p99_us"])
		latencies += fmt.Sprintf(", %s %.1f", m.results[n+1].Entry, p99/1000)
	}
	return fmt.Sprintf(
		"%.0f msg/s: p99 %.1f ms (%s), CPU %.0f us/msg, RSS %.0f MB, disk %.0f MB, %.0f runs, %.1f %% stolen",
		p["msg_per_s"], p["e2e_p99_us"]/1000, latencies, p["server_cpu_us_per_msg"],
		p["rss_mb"], p["disk_mb"], p["runs"], p["stolen_pct"])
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
