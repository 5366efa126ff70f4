package load

import (
	"testing"
	"time"
)

func TestStolenTimeIsAShareOfAllProcessorsInTheRound(t *testing.T) {
	before, err := parseTicks("cpu  100 1 50 800 9 2 8 30 70 0\ncpu0 1 2 3 4 5 6 7 8 9 0\n")
	if err != nil {
		t.Fatal(err)
	}
	after, err := parseTicks("cpu  200 11 130 900 29 12 28 90 170 0\n")
	if err != nil {
		t.Fatal(err)
	}
	before.faults, after.faults = 1000, 1500
	f := Metrics{}
	after.into(f, before, 2*time.Second)
	if f["stolen_pct"] != 15 || f["page_faults_per_s"] != 250 {
		t.Errorf("60 of 400 ticks were stolen, and 500 faults came in 2 s: %v", f)
	}
	if _, err := parseTicks("cpu  100 1 50 800\n"); err == nil {
		t.Error("a line without stolen time was read as if none was stolen")
	}
}
