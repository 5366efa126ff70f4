package metrics

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"queend/internal/inspect"
)

// series is one sample of a family whose labels are a queue, or a queue and a group.
type series struct {
	queue, group string
	value        float64
}

// backlogMetrics returns the series of stored bytes and of consumer groups. Unlike those of traffic
// they are shown while they are 0, so that a drained backlog differs from a missing one.
func backlogMetrics(queues []inspect.QueueGauges) (out []prometheus.Metric) {
	// The series have no tenant label, so queues and groups of the same name are added up.
	bytes := map[string]int64{}
	groups := map[[2]string]inspect.GroupGauges{}
	for _, q := range queues {
		bytes[q.Queue] += q.StoredBytes
		for _, g := range q.Groups {
			key := [2]string{q.Queue, g.Group}
			sum := groups[key]
			sum.Jobs.Add(g.Jobs)
			groups[key] = inspect.GroupGauges{
				Lag: sum.Lag + g.Lag, OldestAge: max(sum.OldestAge, g.OldestAge), Leased: sum.Leased + g.Leased,
				Blocked: sum.Blocked + g.Blocked, DeadLetters: sum.DeadLetters + g.DeadLetters, Paused: sum.Paused || g.Paused,
				Workable: sum.Workable + g.Workable, LongestWait: max(sum.LongestWait, g.LongestWait),
				Jobs: sum.Jobs, OpenJobs: sum.OpenJobs + g.OpenJobs, Parallel: sum.Parallel || g.Parallel,
			}
		}
	}
	all := make([]series, 0, len(bytes))
	for queue, n := range bytes {
		all = append(all, series{queue: queue, value: float64(n)})
	}
	for _, s := range highest(all) {
		out = append(out, storedBytes.sample(s.value, s.queue))
	}
	out = append(out, groupFamilies.samples(groups)...)
	maps.DeleteFunc(groups, func(_ [2]string, g inspect.GroupGauges) bool { return !g.Parallel && g.OpenJobs == 0 })
	return append(out, jobFamilies.samples(groups)...)
}

// attentionMetrics returns a series for each group that needs attention, or for the worst if there are too many.
func attentionMetrics(troubled []inspect.Trouble) (out []prometheus.Metric) {
	worst := map[[2]string]inspect.Status{}
	for _, t := range troubled {
		key := [2]string{t.Queue, t.Group}
		worst[key] = max(worst[key], t.Status)
	}
	all := make([]series, 0, len(worst))
	for key, status := range worst {
		all = append(all, series{key[0], key[1], float64(status)})
	}
	for _, s := range highest(all) {
		out = append(out, groupAttention.sample(1, s.queue, s.group, inspect.Status(s.value).String()))
	}
	return out
}

// gaugeFamilies are families with the values that they take from the gauges of a group.
type gaugeFamilies map[*family]func(inspect.GroupGauges) float64

func (families gaugeFamilies) samples(groups map[[2]string]inspect.GroupGauges) (out []prometheus.Metric) {
	all := make([]series, 0, len(groups))
	for f, value := range families {
		all = all[:0]
		for key, g := range groups {
			all = append(all, series{key[0], key[1], value(g)})
		}
		for _, s := range highest(all) {
			out = append(out, f.sample(s.value, s.queue, s.group))
		}
	}
	return out
}

var jobFamilies = gaugeFamilies{
	groupReadyJobs:   func(g inspect.GroupGauges) float64 { return float64(g.Jobs.Ready) },
	groupRunningJobs: func(g inspect.GroupGauges) float64 { return float64(g.Jobs.Running) },
	groupDelayedJobs: func(g inspect.GroupGauges) float64 { return float64(g.Jobs.Delayed) },
	groupFailingJobs: func(g inspect.GroupGauges) float64 { return float64(g.Jobs.Failing) },
	groupOpenJobs:    func(g inspect.GroupGauges) float64 { return float64(g.OpenJobs) },
}

var groupFamilies = gaugeFamilies{
	groupLongestWait: func(g inspect.GroupGauges) float64 { return seconds(g.LongestWait) },
	groupLag:         func(g inspect.GroupGauges) float64 { return float64(g.Lag) },
	groupOldestAge:   func(g inspect.GroupGauges) float64 { return seconds(g.OldestAge) },
	groupLeased:      func(g inspect.GroupGauges) float64 { return float64(g.Leased) },
	groupWorkable:    func(g inspect.GroupGauges) float64 { return float64(g.Workable) },
	groupBlocked:     func(g inspect.GroupGauges) float64 { return float64(g.Blocked) },
	groupDeadLetters: func(g inspect.GroupGauges) float64 { return float64(g.DeadLetters) },
	groupPaused:      func(g inspect.GroupGauges) float64 { return oneIf(g.Paused) },
}

// highest returns the seriesCap series with the highest values. Among equal values the names
// decide, so that the same series appear in every scrape.
func highest(all []series) []series {
	if len(all) <= seriesCap {
		return all
	}
	order := func(x, y series) int {
		if x.value != y.value {
			return cmp.Compare(y.value, x.value)
		}
		return cmp.Or(cmp.Compare(x.queue, y.queue), cmp.Compare(x.group, y.group))
	}
	// Most series lose against the last of any full selection, and need not be sorted.
	slices.SortFunc(all[:seriesCap], order)
	best := all[:seriesCap]
	for _, s := range all[seriesCap:] {
		if order(s, best[seriesCap-1]) < 0 {
			at, _ := slices.BinarySearchFunc(best, s, order)
			best = slices.Insert(best[:seriesCap-1], at, s)
		}
	}
	return best
}
