package broker

import (
	"testing"

	"queend/internal/queue/deadletter"
	"queend/internal/state"
)

func TestAMoveOfJobsPassesThoseInFlightAndReturnsToThem(t *testing.T) {
	r := newPoolRig(t)
	all := series("m", 900)
	r.pushTo("q", "", all...)
	r.flushed()
	held := r.pop(300)
	held.ack("m1=completed")
	r.startMove(0, "delivery=parallel")
	r.pushTo("q", "", "late")
	r.moves("RUNNING 600")
	r.takesMoved(all[300:]...)
	r.reopen()
	held.ack("m0=completed")
	held.ack("m299=retry")
	r.moves("RUNNING 601")
	r.takesMoved("m299")
	r.pass(299 * state.Second)
	r.pop(1).want("late") // the task does not wait for it
	r.pass(2 * state.Second)
	r.moves("COMPLETED 898")
	r.takesMoved(all[2:299]...)
}

func TestJobsThatCannotMoveHoldUpNoOthers(t *testing.T) {
	r := newPoolRig(t)
	r.settings("to")
	r.settings("full", "maxMessages=1")
	r.pushTo("full", "", "x")
	items := unnamedJobs("", 602)
	items[600].Headers, items[601].Headers = []byte(`{"sqs.source":"full"}`), []byte(`{"sqs.source":"to"}`)
	r.pushJobs(items...)
	_, err := r.b.Redrives.Start(t.Context(), state.DefaultTenant, "q",
		deadletter.RedriveTask{Origins: []string{"full", "to"}})
	r.must(err)
	r.moves("RUNNING 1")
	r.settings("full")
	r.must(r.b.Redrives.Run())
	r.moves("FAILED 2 CouldNotDetermineMessageSource")
}
