package metrics

import (
	"fmt"
	"testing"

	dto "github.com/prometheus/client_model/go"

	"queend"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/log"
)

func TestTheMostImportantQueuesAreShown(t *testing.T) {
	var all []inspect.QueueStats
	for i := range seriesCap + 50 {
		all = append(all, inspect.QueueStats{Name: fmt.Sprintf("q%05d", i), DeadLetters: i})
	}
	some := topQueues(all, func(q *inspect.QueueStats) int64 { return int64(q.DeadLetters) })
	if len(some) != seriesCap || some[0].Name != "q01049" || some[seriesCap-1].Name != "q00050" {
		t.Errorf("%d queues, from %s to %s", len(some), some[0].Name, some[len(some)-1].Name)
	}
	if none := topQueues(all, func(*inspect.QueueStats) int64 { return 0 }); len(none) != 0 {
		t.Errorf("%d queues of no weight", len(none))
	}
}

func TestQueuesOfOneNameAreOneSeries(t *testing.T) {
	at := func(n int64) *traffic.TrafficPoint {
		return &traffic.TrafficPoint{Traffic: traffic.Traffic{PushMessages: n}}
	}
	merged := mergeTenants([]inspect.QueueStats{
		{Name: "a", Parked: 1, Last: at(3), Idle: 5}, {Tenant: queend.ID{1}, Name: "a", Parked: 2, DeadLetters: 4, Last: at(4), Idle: 2},
		{Name: "b"}, {Tenant: queend.ID{1}, Name: "b", Last: at(9), Idle: 7},
	})
	if len(merged) != 2 || merged[0].Parked != 3 || merged[0].DeadLetters != 4 || merged[0].Last.PushMessages != 7 || merged[0].Idle != 2 ||
		merged[1].Last.PushMessages != 9 || merged[1].Idle != 7 {
		t.Errorf("%+v", merged)
	}
}

func TestPowersOfTwoBecomeBuckets(t *testing.T) {
	var counts log.Spread
	counts[0], counts[2], counts[len(counts)-1] = 1, 3, 5
	var m dto.Metric
	if err := groupRecords.histogramOf(&counts, 9, 100, 0.5).Write(&m); err != nil {
		t.Fatal(err)
	}
	b := m.Histogram.Bucket
	if len(b) != len(counts)-1 || b[0].GetUpperBound() != 0.5 || b[0].GetCumulativeCount() != 1 || b[1].GetCumulativeCount() != 1 ||
		b[2].GetUpperBound() != 2 || b[2].GetCumulativeCount() != 4 || m.Histogram.GetSampleCount() != 9 || m.Histogram.GetSampleSum() != 100 {
		t.Errorf("%v", &m)
	}
}
