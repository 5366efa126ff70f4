package broker

import (
	"fmt"
	"slices"
	"testing"
)

func TestAlarmsKeepTheTimeOfEachLane(t *testing.T) {
	var a alarms
	lanes := []int32{0, 63, 64, 700_000}
	for _, ord := range []int32{700_000, 0, 63, 64, 5} {
		a.set(ord, int64(ord)+10)
	}
	a.fire(5, 15)
	a.mute(1_000_000)
	if got := slices.Collect(a.all()); !slices.Equal(got, lanes) {
		t.Errorf("alarms of %v", got)
	}
	for _, ord := range lanes {
		if a.set(ord, int64(ord)+10) || !a.set(ord, int64(ord)+9) {
			t.Errorf("lane %d: only an earlier time needs another entry", ord)
		}
	}
	for range a.all() {
		return // a caller may stop early
	}
}

func TestAMutedAlarmAsksForNoLookUnlessItIsSetAgain(t *testing.T) {
	var a alarms
	for ord := range int32(2) {
		a.set(ord, 10)
		a.mute(ord)
		a.mute(ord)
	}
	if a.set(1, 20) {
		t.Error("a second entry for a lane that has one in time")
	}
	if a.fire(0, 10) || !a.fire(1, 10) {
		t.Error("only the lane that was set again is to be looked at")
	}
	if !a.set(0, 20) {
		t.Error("no entry for a lane whose muted one is spent")
	}
}

func TestAckedLeasesDoNotEachWakeTheBrokerWhenTheyWouldHaveEnded(t *testing.T) {
	const leases = 200
	r := newRig(t)
	for i := range leases {
		r.pushTo("q", fmt.Sprint("p", i), "a")
		r.said(r.pop(1).ack("a=completed"), "ok")
		r.pass(Second / leases)
	}
	wakes := 0
	for end := r.now + 600*Second; r.now < end; wakes++ {
		r.later(r.b.Tick() - r.now)
	}
	if wakes > leases/10 {
		t.Errorf("%d wakes for %d leases of one second", wakes, leases)
	}
}

func TestR3_ALeaseAfterAnAckedOneEndsAtItsMicrosecond(t *testing.T) {
	for _, between := range []int64{0, Second / 3, 10 * Second, Hour} {
		r := newRig(t)
		r.push("a")
		r.said(r.pop(1).ack("a=completed"), "ok")
		r.pass(between)
		r.push("b")
		r.pop(1).want("b")
		r.pass(r.part("p").cursors.first.inflight.leaseUntil - 1 - r.now)
		r.pop(1).want("")
		r.pass(1)
		r.pop(1).want("b").attempt(2)
	}
}

func TestALaneThatAnAckLeftIdleIsNotLookedAtAgain(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.said(r.pop(1).ack("a=completed"), "ok")
	p := r.part("p")
	if g := r.b.engine.state.groups[p.cursors.first.group]; deliveryOf(g).alarms.fire(p.ordinal, r.now+Hour) {
		t.Error("the alarm of its lease asks for a look")
	}
}
