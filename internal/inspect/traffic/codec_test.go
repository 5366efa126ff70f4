package traffic

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"queend"
	"queend/internal/state"
)

func TestAMessageOfTheHistoryIsBounded(t *testing.T) {
	var points []QueuePoint
	for q := range queend.QueueID(100_000) {
		p := QueuePoint{q, TrafficPoint{At: 1_700_000_040 * state.Second}}
		for i, f := range trafficFields(&p.TrafficPoint) {
			*f = int64(q) << i
		}
		points = append(points, p)
	}
	rand.Shuffle(len(points), func(i, k int) { points[i], points[k] = points[k], points[i] })
	raw := EncodeHistory(points)
	if len(raw) > historyBytes+16 {
		t.Errorf("%d bytes", len(raw))
	}
	got, err := DecodeHistory(raw)
	if err != nil || len(got) < 50 || got[0].Queue != 99_999 {
		t.Fatalf("%d points, %v", len(got), err)
	}
	for i := range got {
		if want := points[i]; !reflect.DeepEqual(got[i], want) {
			t.Fatalf("%+v, want %+v", got[i], want)
		}
	}
	for n := range raw {
		if _, err := DecodeHistory(raw[:n]); err == nil {
			t.Fatalf("%d bytes of it decode", n)
		}
	}
	if n := reflect.TypeFor[Traffic]().NumField() + 1; n != len(trafficFields(new(TrafficPoint))) { // and the backlog
		t.Errorf("%d fields of %d are kept", len(trafficFields(new(TrafficPoint))), n)
	}
}
