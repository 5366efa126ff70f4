package broker

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"queend"
)

func TestAMessageOfTheHistoryIsBounded(t *testing.T) {
	var points []queuePoint
	for q := range queend.QueueID(100_000) {
		p := queuePoint{q, TrafficPoint{At: 1_700_000_040 * Second}}
		for i, f := range trafficFields(&p.Traffic) {
			*f = int64(q) << i
		}
		points = append(points, p)
	}
	rand.Shuffle(len(points), func(i, k int) { points[i], points[k] = points[k], points[i] })
	raw := encodeHistory(points)
	if len(raw) > historyBytes+16 {
		t.Errorf("%d bytes", len(raw))
	}
	got, err := decodeHistory(raw)
	if err != nil || len(got) < 50 || got[0].queue != 99_999 {
		t.Fatalf("%d points, %v", len(got), err)
	}
	for i := range got {
		if want := points[i]; !reflect.DeepEqual(got[i], want) {
			t.Fatalf("%+v, want %+v", got[i], want)
		}
	}
	for n := range raw {
		if _, err := decodeHistory(raw[:n]); err == nil {
			t.Fatalf("%d bytes of it decode", n)
		}
	}
	if n := reflect.TypeOf(Traffic{}).NumField(); n != len(trafficFields(new(Traffic))) {
		t.Errorf("%d fields of %d are kept", len(trafficFields(new(Traffic))), n)
	}
}
