package remote

import (
	"testing"
	"time"
)

func TestPercentilesAreNearestRanks(t *testing.T) {
	times := []time.Duration{time.Millisecond, 2 * time.Millisecond, 9 * time.Millisecond}
	if got := [3]float64{percentile(times, 50), percentile(times, 99), percentile(times[:1], 50)}; got != [3]float64{2, 9, 1} {
		t.Error(got)
	}
}
