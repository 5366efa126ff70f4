package metrics

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"queend/internal/inspect"
	"queend/internal/queue/retention"
)

// lossMetrics returns the series of removed messages. If there are more than seriesCap it keeps the
// latest and not the highest, because an alert must see a new loss however small it is.
func lossMetrics(losses []retention.Loss) (out []prometheus.Metric) {
	type labels = [3]string
	sums := map[labels]retention.Loss{} // over tenants, for which the series have no label
	for _, l := range losses {
		key := labels{l.Queue, l.Group, string(l.Reason)}
		sums[key] = retention.Loss{Messages: sums[key].Messages + l.Messages, Last: max(sums[key].Last, l.Last)}
	}
	keys := slices.SortedFunc(maps.Keys(sums), func(x, y labels) int {
		return cmp.Or(cmp.Compare(sums[y].Last, sums[x].Last), slices.Compare(x[:], y[:]))
	})
	for _, key := range keys[:min(len(keys), seriesCap)] {
		out = append(out, removedUnconsumed.sample(float64(sums[key].Messages), key[:]...))
	}
	return out
}

// passedMetrics returns the series of a family that counts the messages which groups have passed.
func passedMetrics(f *family, counts []inspect.Passed) (out []prometheus.Metric) {
	sums := map[[2]string]uint64{} // over tenants
	for _, x := range counts {
		sums[[2]string{x.Queue, x.Group}] += x.Messages
	}
	var all []series
	for key, n := range sums {
		all = append(all, series{key[0], key[1], float64(n)})
	}
	for _, s := range highest(all) {
		out = append(out, f.sample(s.value, s.queue, s.group))
	}
	return out
}
