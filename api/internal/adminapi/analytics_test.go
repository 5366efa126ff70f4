package adminapi

import (
	"testing"

	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
)

func TestRetentionRemovalsAreSummedByRule(t *testing.T) {
	point := func(at, aged, done, evicted int64) traffic.TrafficPoint {
		return traffic.TrafficPoint{At: at, Traffic: traffic.Traffic{RetentionMessages: aged, CompletedMessages: done, EvictedMessages: evicted}}
	}
	series := []inspect.QueueSeries{
		{QueueStats: inspect.QueueStats{Name: "a", Namespace: "n"}, Points: []traffic.TrafficPoint{point(1, 1, 0, 0), point(2, 0, 0, 0)}},
		{QueueStats: inspect.QueueStats{Name: "b", Namespace: "n"}, Points: []traffic.TrafficPoint{point(1, 0, 2, 0), point(3, 0, 0, 4)}},
		{QueueStats: inspect.QueueStats{Name: "c", Namespace: "m"}},
	}
	sumBy := func(grouping string) *removals {
		sums := &removals{label: groupings[grouping], all: buckets{}, byLabel: map[string]buckets{}}
		for i := range series {
			sums.add(&series[i])
		}
		return sums
	}
	if got, want := removedOf(sumBy("").all.points()), (removed{1, 2, 4, 7, 2}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	rows := sumBy("namespace").rows()
	if len(rows) != 1 || rows[0].Name != "n" || rows[0].Total != 7 {
		t.Errorf("%+v", rows)
	}
	rows = sumBy("queue").rows()
	if len(rows) != 2 || rows[0].Name != "b" || rows[1].Name != "a" {
		t.Errorf("%+v", rows)
	}
}
