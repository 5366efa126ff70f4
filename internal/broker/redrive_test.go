package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
)

// startMove moves the messages of q to the queue "to", which it gives options.
func (r *rig) startMove(perSecond int64, options ...string) (id string) {
	r.Helper()
	r.settings("to", options...)
	id, err := r.b.Redrives.Start(r.Context(), state.DefaultTenant, "q",
		deadletter.RedriveTask{Destination: "to", PerSecond: perSecond})
	r.must(err)
	return id
}

// moves runs the tasks, and checks the status, the count and the failure of the last one.
func (r *rig) moves(want string) {
	r.Helper()
	r.must(r.b.Redrives.Run())
	tasks, err := r.b.Redrives.List(r.Context(), state.DefaultTenant, "q")
	r.must(err)
	got := fmt.Sprintln(tasks[0].Status, tasks[0].Moved, tasks[0].Failure)
	assert.Equal(r.T, strings.TrimSpace(got), want)
}

// takesMoved consumes the destination, and checks the payloads.
func (r *rig) takesMoved(want ...string) {
	r.Helper()
	var got []string
	for _, m := range r.popReq(func(q *consume.PopRequest) {
		q.Queue, q.Batch, q.AutoAck = "to", 1000,
			true
	}).Messages {
		got = append(got, strings.Trim(string(m.Payload), `"`))
	}
	assert.DeepEqual(r.T, got, want)
}

func TestAMoveKeepsItsRateAndOrderUntilItIsCancelled(t *testing.T) {
	r := encryptedRig(t)
	all := series("m", 601)
	r.push(all...)
	r.flushed()
	id := r.startMove(300)
	r.moves("RUNNING 300")
	r.reopen()
	r.moves("RUNNING 300")
	r.pass(5*state.Second + state.Second/2)
	r.moves("RUNNING 600")
	moved, err := r.b.Redrives.Cancel(r.Context(), state.DefaultTenant, "q", id)
	r.must(err)
	assert.Equal(t, moved, int64(600))
	r.pass(state.Second)
	r.moves("CANCELLED 600")
	r.takesMoved(all[:600]...)
	r.pop(10).want(all[600])
}

func TestAMoveRevivesNoExpiredMessage(t *testing.T) {
	for onExpiry, letters := range map[string]int{"drop": 0, "deadLetter": 1} {
		r := newRig(t)
		r.settings("q", "onExpiry="+onExpiry)
		r.pushWith(shortLived, "p", "old")
		r.push("a")
		r.pass(state.Minute)
		r.startMove(0)
		r.moves("COMPLETED 1")
		r.takesMoved("a")
		assert.Equal(t, r.expired(), uint64(1))
		assert.Equal(t, strings.Count(r.deadLetters(), "old"), letters)
	}
}

func TestExpiredMessagesDoNotSlowAMoveDown(t *testing.T) {
	r := newRig(t)
	r.pushWith(shortLived, "p", series("old", 600)...)
	r.push("a")
	r.pass(state.Minute)
	r.startMove(10)
	r.moves("COMPLETED 1")
}

func TestAMoveWaitsForRoomAndDropsNothing(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.startMove(0, "maxMessages=2", "overflow=dropOldest")
	r.maintenance(true)
	r.moves("RUNNING 0")
	r.maintenance(false)
	r.moves("RUNNING 2")
	r.takesMoved("a", "b")
	r.moves("COMPLETED 3")
	r.takesMoved("c")
}

func TestAMoveThatCannotGoOnFailsAndLeavesTheMessages(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.startMove(0, "maxMessages=1")
	r.pass(37 * 3600 * state.Second)
	r.moves("FAILED 1 The task has not ended within 36 hours.")
	r.startMove(0)
	r.deleteQueue("to")
	r.moves("FAILED 0 AWS.SimpleQueueService.NonExistentQueue")
	r.pop(10).want("b")
}

func TestTheRowsOfMovesAreBounded(t *testing.T) {
	r := newRig(t)
	for _, id := range series("m", 11) {
		r.push(id)
		r.startMove(0)
		r.moves("COMPLETED 1")
	}
	tasks, err := r.b.Redrives.List(r.Context(), state.DefaultTenant, "q")
	r.must(err)
	assert.Equal(t, len(tasks), 10)
	r.push("a", "b")
	r.startMove(1)
	r.moves("RUNNING 1")
	r.deleteQueue("q")
	r.must(r.b.Maintain())
	assert.Equal(t, r.b.Engine.State.Rows.Len(), 0)
}
