package broker

import (
	"fmt"
	"testing"

	"queend/internal/queue/delivery"
	"queend/internal/state"
)

func TestAckedLeasesDoNotEachWakeTheBrokerWhenTheyWouldHaveEnded(t *testing.T) {
	const leases = 200
	r := newRig(t)
	for i := range leases {
		r.pushTo("q", fmt.Sprint("p", i), "a")
		r.said(r.pop(1).ack("a=completed"), "ok")
		r.pass(state.Second / leases)
	}
	wakes := 0
	for end := r.now + 600*state.Second; r.now < end; wakes++ {
		r.later(r.b.Tick() - r.now)
	}
	if wakes > leases/10 {
		t.Errorf("%d wakes for %d leases of one second", wakes, leases)
	}
}

func TestR3_ALeaseAfterAnAckedOneEndsAtItsMicrosecond(t *testing.T) {
	for _, between := range []int64{0, state.Second / 3, 10 * state.Second, state.Hour} {
		r := newRig(t)
		r.push("a")
		r.said(r.pop(1).ack("a=completed"), "ok")
		r.pass(between)
		r.push("b")
		r.pop(1).want("b")
		r.pass(r.part("p").Cursors.Find(r.part("p").Queue.Groups[state.QueueMode].ID).Inflight.LeaseUntil - 1 - r.now)
		r.pop(1).want("")
		r.pass(1)
		r.pop(1).want("b").attempt(2)
	}
}

func TestAckedLeasesLeaveOneTimerBehind(t *testing.T) {
	r := newRig(t)
	before := r.b.Engine.Wheel.Pending.Len()
	for i := range 100 {
		r.pushTo("q", fmt.Sprint("p", i), "a")
		r.said(r.pop(1).ack("a=completed"), "ok")
	}
	if added := r.b.Engine.Wheel.Pending.Len() - before; added != 1 {
		t.Errorf("%d timers", added)
	}
}

func TestAPartitionWhoseJobIsAckedIsNotExaminedAgain(t *testing.T) {
	r := newRig(t)
	r.settings("q", "delivery=parallel")
	r.push("a")
	r.said(r.pop(1).ack("a=completed"), "ok")
	p := r.part("p")
	if g := p.Queue.Groups[state.QueueMode]; delivery.Of(g).Alarms.Fire(p.ID, r.now+state.Hour) {
		t.Error("the alarm of its lease asks for a look")
	}
}
