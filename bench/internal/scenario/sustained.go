package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// overloadEntry names the entry that does not search, but is overloaded with twice the rate of the first entry.
const overloadEntry = "overload"

// runSustained lets the systems take turns, each round beginning with another. A turn is a whole search on a fresh
// server, because the windows of a paused one would empty.
func runSustained(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	f.WindowSeconds = cmp.Or(f.WindowSeconds, int(math.Ceil(f.Seconds)))
	results := make([]report.Result, len(f.Entries))
	for round := range f.Rounds {
		for turn := range f.Entries {
			n := (round + turn) % len(f.Entries)
			if e := f.Entries[n]; e.name() != overloadEntry && results[n].Missing+results[n].Void == "" {
				step := *r
				step.at += fmt.Sprintf(", round %d/%d, %s", round+1, f.Rounds, e.name())
				if err := step.searchAgain(ctx, f, e, &results[n]); err != nil {
					return nil, err
				}
			}
		}
	}
	n := slices.IndexFunc(f.Entries, func(e rowEntry) bool { return e.name() == overloadEntry })
	if n < 0 {
		return results, nil
	}
	step := *r
	step.at += ", " + overloadEntry
	overload := func(ctx context.Context, l *load.Steady) (load.Metrics, error) {
		return step.overload(ctx, l, results[0].Median["msg_per_s"], seconds(f.Seconds))
	}
	var err error
	results[n], err = r.withSteady(ctx, f, f.Entries[n], overload)
	return results, err
}

// searchAgain adds a round to the result of an entry.
func (r *runner) searchAgain(ctx context.Context, f *scenarioFile, e rowEntry, result *report.Result) error {
	search := rateSearch{window: seconds(f.Seconds), say: r.say, earlier: result.Median["msg_per_s"]}
	found, err := r.withSteady(ctx, f, e, func(ctx context.Context, l *load.Steady) (load.Metrics, error) {
		search.offeredLoad = l
		return search.run(ctx)
	})
	found.Rounds, found.Checked = append(result.Rounds, found.Rounds...), result.Checked+found.Checked
	if rates := valuesOf(found.Rounds, "msg_per_s"); len(rates) > 0 {
		found.Median = load.Medians(found.Rounds)
		found.Median["least_msg_per_s"] = load.Round4(slices.Min(rates))
		found.Median["most_msg_per_s"] = load.Round4(slices.Max(rates))
	}
	*result = found
	return err
}

// withSteady starts an entry with its load, calls measure, accounts for all messages, and removes the system.
func (r *runner) withSteady(
	ctx context.Context, f *scenarioFile, e rowEntry, measure func(context.Context, *load.Steady) (load.Metrics, error),
) (report.Result, error) {
	result, err := r.alone(ctx, f, e, func(b *load.Fixture, result *report.Result) error {
		ctx, fail := context.WithCancelCause(ctx)
		defer fail(nil)
		l, err := b.StartSteady(ctx, fail)
		if err != nil {
			return err
		}
		defer l.Disconnect()
		found, err := measure(ctx, l)
		if err != nil {
			return err
		}
		result.Rounds = []load.Metrics{found}
		result.Median = load.Medians(result.Rounds)
		result.Checked = l.Total
		return l.Finish(load.Metrics{})
	})
	return result, errors.Join(err, os.RemoveAll(r.entryDir(e)))
}

// overload offers a fresh broker the sustained rate, then twice that, and then half of it.
func (r *runner) overload(
	ctx context.Context, l *load.Steady, rate float64, window time.Duration,
) (load.Metrics, error) {
	if rate == 0 {
		return nil, errors.New("the first entry has no sustained rate")
	}
	var phases [3][]load.Metrics
	for n, factor := range []float64{1, 2, 0.5} {
		var err error
		phases[n], err = r.observe(ctx, l, factor*rate, window)
		if err != nil {
			return nil, err
		}
	}
	return summarizeOverload(phases[0], phases[1], phases[2]), nil
}

// observe offers a rate for two windows, and returns a point for each tick.
func (r *runner) observe(
	ctx context.Context, l *load.Steady, rate float64, window time.Duration,
) (points []load.Metrics, err error) {
	var failure error
	start := l.Counts()
	last := start
	_, err = l.Offer(ctx, rate, window/windowTicks, func(now load.Counts) bool {
		usage, err := l.Server().Usage()
		failure = err
		tick := now.Since(last)
		last = now
		p := load.Metrics{
			"x":          now.Since(start).At.Seconds(),
			"msg_per_s":  pushRate(tick),
			"backlog":    float64(max(0, now.Pushed-now.Delivered)),
			"rss_mb":     float64(usage.Memory) / (1 << 20),
			"late_share": 1, // if nothing has arrived
		}
		if tick.Delivered > 0 {
			p["late_share"] = float64(tick.Late) / float64(tick.Delivered)
		}
		points = append(points, p)
		if len(points)%calmTicks == 0 {
			r.say("%.0f of %.0f msg/s: backlog %.0f, RSS %.0f MB", p["msg_per_s"], rate, p["backlog"], p["rss_mb"])
		}
		return failure != nil || now.Since(start).At >= 2*window
	})
	return points, errors.Join(err, failure)
}

func summarizeOverload(before, during, after []load.Metrics) load.Metrics {
	strained := slices.Concat(during, after)
	usual := slices.Max(valuesOf(before, "rss_mb"))
	peak := slices.Max(valuesOf(strained, "rss_mb"))
	rates := valuesOf(during, "msg_per_s")
	return load.Metrics{
		"sustained_rss_mb":   usual,
		"peak_rss_mb":        peak,
		"peak_rss_ratio":     peak / usual,
		"largest_backlog":    slices.Max(valuesOf(strained, "backlog")),
		"median_push_per_s":  load.Median(rates),
		"push_ratio":         load.Median(rates) / max(1, load.Median(valuesOf(before, "msg_per_s"))),
		"slowest_push_ratio": slices.Min(rates) / max(1, load.Median(rates)),
		"recovery_s":         recoverySeconds(after),
	}
}

// calmTicks is how many ticks in a row must have a good p99 for a broker to have recovered.
const calmTicks = 10

// recoverySeconds returns the end of the last bad tick before the recovery, or of the last of all without a recovery.
func recoverySeconds(points []load.Metrics) (at float64) {
	calm := 0
	for _, p := range points {
		calm++
		if p["late_share"] >= lateShare {
			at, calm = p["x"], 0
		}
		if calm == calmTicks {
			return at
		}
	}
	return points[len(points)-1]["x"]
}
