package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

const (
	soakPoints  = 100 // the soak is divided into this many intervals
	soakWindows = 5   // and it lasts this many times as long as messages and ids are kept

	// The consumers are away between these intervals.
	outageFrom, outageTo = 50, 52

	// busiestJobs is the number of background jobs whose times an interval records.
	busiestJobs = 4
)

// runSoak gives one broker the loads of all entries together, each at its rate.
func runSoak(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.withMix(ctx, f, func(ctx context.Context, m *mix) error {
		s := &soak{mix: m, outage: outage{loads: m.loads}, interval: seconds(f.Seconds) / soakPoints}
		for i := range soakPoints {
			found, err := s.runInterval(ctx, i)
			if err != nil {
				return err
			}
			r.say("%d/%d at %s", i+1, soakPoints, found)
		}
		return s.conclude(ctx)
	})
}

type soak struct {
	*mix
	outage   outage
	interval time.Duration
	scraped  samples // at the end of the last interval
}

// runInterval adds a point to the result of each load, and describes them.
func (s *soak) runInterval(ctx context.Context, i int) (line string, err error) {
	switch i {
	case outageFrom:
		s.outage.begin()
	case outageTo:
		if err := s.outage.end(ctx); err != nil {
			return "", err
		}
	}
	behind := s.outage.behind.Load()
	found, err := s.measure(ctx, s.interval)
	if err != nil {
		return "", err
	}
	found[0]["x"] = float64(i+1) * s.interval.Minutes()
	paused := time.Now()
	causes, err := s.measureBroker(ctx, found[0])
	if err != nil {
		return "", err
	}
	found[0]["pause_ms"] = float64(time.Since(paused).Milliseconds())
	for n, p := range found {
		if behind {
			p = setApart(p)
		}
		s.results[n].Rounds = append(s.results[n].Rounds, p)
	}
	return s.describe(found) + causes, nil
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

// measureBroker adds the size of the broker's state, the lag of its backup, and the possible causes of a stall, which
// it also describes: the waits for the disk and the lock, and the times of the busiest jobs.
func (s *soak) measureBroker(ctx context.Context, p load.Metrics) (causes string, err error) {
	b := s.loads[0].Fixture
	if err := measureFootprint(b, p, b.Total, "message"); err != nil {
		return "", err
	}
	delete(p, "disk_bytes_per_message") // retention deletes them
	if p["partitions"], err = countPartitions(ctx, b); err != nil {
		return "", err
	}
	earlier := s.scraped
	if s.scraped, err = scrapeAll(ctx, b); err != nil {
		return "", err
	}
	gauges := map[string]string{"runs": "queend_segment_runs", "backup_lag_s": "queend_backup_lag_seconds"}
	for name, series := range gauges {
		if p[name], err = s.scraped.value(series); err != nil {
			return "", err
		}
	}
	waits := map[string]string{"sync": "queen_raft_log_fsync_seconds_sum", "lock": "queend_lock_wait_seconds_sum"}
	for name, series := range waits {
		total, err := s.scraped.value(series)
		if err != nil {
			return "", err
		}
		p[name+"_wait_s"] = load.Round4(total - earlier[series])
	}
	causes = fmt.Sprintf("; waited s: sync %.2f lock %.2f", p["sync_wait_s"], p["lock_wait_s"])
	for _, activity := range []string{"worked", "locked"} {
		times := s.scraped.jobTimesSince(earlier, activity)
		jobs := slices.SortedFunc(maps.Keys(times), func(x, y string) int { return cmp.Compare(times[y], times[x]) })
		causes += "; " + activity + " s:"
		for _, job := range jobs[:min(len(jobs), busiestJobs)] {
			p[job+"_"+activity+"_s"] = times[job]
			causes += fmt.Sprintf(" %s %.2f", job, times[job])
		}
	}
	return causes, nil
}

func countPartitions(ctx context.Context, b *load.Fixture) (float64, error) {
	c := client.Caller{Target: b.Server().Target}
	defer c.Close()
	var overview struct{ Partitions float64 }
	err := c.Ask(ctx, "GET", "/api/v1/resources/overview", nil, 200, &overview)
	if err == nil && overview.Partitions == 0 {
		err = errors.New("the overview counts no partitions")
	}
	return overview.Partitions, err
}

// conclude accounts for all messages, and computes the figures.
func (s *soak) conclude(ctx context.Context) error {
	if at, err := s.scraped.value("queend_backup_gap_timestamp_seconds"); err != nil || at != 0 {
		return errors.Join(err, errors.New("the continuous backup is not known to be without a gap"))
	}
	if err := s.finish(ctx); err != nil {
		return err
	}
	for n := range s.results {
		summarizeSoak(&s.results[n], n == 0)
	}
	s.results[0].Median["drain_s"] = load.Round4(time.Duration(s.outage.drained.Load()).Seconds())
	return nil
}

// summarizeSoak computes the figures of one load from its points. The first load also has those of the whole broker.
func summarizeSoak(result *report.Result, first bool) {
	points := result.Rounds
	found := load.Medians(points[soakPoints/soakWindows:])
	maps.DeleteFunc(found, func(name string, _ float64) bool {
		ofSomePoints := strings.HasSuffix(name, "_worked_s") || strings.HasSuffix(name, "_locked_s")
		return ofSomePoints || strings.HasPrefix(name, "outage_")
	})
	result.Median = found
	found["p99_highest_us"] = max(highest(points, "push_p99_us"), highest(points, "e2e_p99_us"))
	for _, kind := range []string{"retry", "throttled"} {
		if p99 := highest(points, kind+"_p99_us"); p99 > 0 {
			found[kind+"_p99_highest_us"] = p99
		}
	}
	if !first {
		for _, name := range []string{"server_cpu_us_per_msg", "loader_cpu_us_per_msg", "written_bytes_per_msg", "rss_mb", "stolen_pct"} {
			delete(found, name)
		}
		return
	}
	delete(found, "x")
	found["backup_lag_highest_s"] = highest(points, "backup_lag_s")
	found["pause_highest_ms"] = highest(points, "pause_ms")
	found["outage_push_p99_us"] = highest(points, "outage_push_p99_us")
	found["outage_intervals"] = float64(len(valuesOf(points, "outage_push_p99_us")))
	result.Series = map[string][]load.Metrics{"minutes": points}
	for _, name := range []string{"rss_mb", "disk_mb", "e2e_p99_us", "partitions"} {
		found[name+"_drift"], found[name+"_peak"] = flatness(points, name)
	}
}

// flatness leaves out the first window, which fills. drift compares the medians of the last window and the second, and
// peak the highest value with the median of all.
func flatness(points []load.Metrics, name string) (drift, peak float64) {
	window := len(points) / soakWindows
	full := points[window:]
	drift = load.Median(valuesOf(full[len(full)-window:], name)) / load.Median(valuesOf(full[:window], name))
	return load.Round4(drift), load.Round4(highest(full, name) / load.Median(valuesOf(full, name)))
}

// highest returns 0 if no point has the metric.
func highest(points []load.Metrics, name string) float64 {
	return slices.Max(append(valuesOf(points, name), 0))
}

// valuesOf leaves out the points that lack the metric.
func valuesOf(points []load.Metrics, name string) (values []float64) {
	for _, p := range points {
		if value, found := p[name]; found {
			values = append(values, value)
		}
	}
	return values
}
