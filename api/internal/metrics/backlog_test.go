package metrics

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"queend/internal/inspect"
)

func TestTheSeriesWithTheHighestValuesAreKept(t *testing.T) {
	var all []series
	for _, n := range rand.Perm(3 * seriesCap) {
		all = append(all, series{queue: fmt.Sprint(n), value: float64(n)})
	}
	kept := highest(all)
	for i := range seriesCap {
		if len(kept) != seriesCap || kept[i].value != float64(3*seriesCap-1-i) {
			t.Fatalf("%d series, and number %d is %+v", len(kept), i, kept[i])
		}
	}
}

// A scrape would fail as a whole if two series had the same labels.
func TestTenantsShareTheSeriesOfAName(t *testing.T) {
	q := inspect.QueueGauges{Queue: "q", Groups: []inspect.GroupGauges{{Group: "g", Lag: 1}}}
	if n := len(backlogMetrics([]inspect.QueueGauges{q, q})); n != 1+len(groupFamilies) {
		t.Errorf("%d series", n)
	}
}
