package delivery

import (
	"maps"
	"slices"
	"testing"

	"queend"
)

func TestAlarmsKeepTheTimeOfEachLane(t *testing.T) {
	var a alarms
	lanes := []queend.PartitionID{0, 63, 64, 700_000}
	for _, ord := range []queend.PartitionID{700_000, 0, 63, 64, 5} {
		a.set(ord, int64(ord)+10)
	}
	a.Fire(5, 15)
	a.mute(1_000_000)
	if got := slices.Sorted(maps.Keys(a)); !slices.Equal(got, lanes) {
		t.Errorf("alarms of %v", got)
	}
	for _, ord := range lanes {
		if a.set(ord, int64(ord)+10) || !a.set(ord, int64(ord)+9) {
			t.Errorf("lane %d: only an earlier time needs another entry", ord)
		}
	}
}

func TestAMutedAlarmAsksForNoLookUnlessItIsSetAgain(t *testing.T) {
	var a alarms
	for ord := range queend.PartitionID(2) {
		a.set(ord, 10)
		a.mute(ord)
		a.mute(ord)
	}
	if a.set(1, 20) {
		t.Error("a second entry for a lane that has one in time")
	}
	if a.Fire(0, 10) || !a.Fire(1, 10) {
		t.Error("only the lane that was set again is to be looked at")
	}
	if !a.set(0, 20) {
		t.Error("no entry for a lane whose muted one is spent")
	}
}
