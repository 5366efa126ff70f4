package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

var toTheStart = admin.SeekTarget{ToBeginning: true}

// sleepOften takes the next job of q through some sleeps, and leaves it waiting.
func (r *rig) sleepOften(n int) {
	r.Helper()
	for i := range n {
		r.take("q").sleep(fmt.Sprint("nap", i), state.Second)
		r.runFor(2 * state.Second)
	}
}

func TestWF5_AReplayGivesAFinishedJobOnce(t *testing.T) {
	for _, later := range []int64{state.Second, 2 * state.Hour} { // the second outlasts the recorded ends
		r := newStepRig(t, "resultRetentionSeconds=60")
		r.sleepOften(5)
		r.take("q").end("completed", "")
		r.pushTo("q", "", "plain")
		r.take("q").end("completed", "")
		r.runFor(later)
		r.flushed()
		r.reopen()

		r.seekJobs(toTheStart)
		again := r.popAs("", 10).want("a plain")
		assert.Assert(t, !again.Messages[0].Journal)
		r.states("a=running")
		again.ack("a=completed plain=completed")
		r.states("a=completed")
		assert.Equal(t, r.listed(job.Skipped), "")
		r.popAs("new", 10).want("a plain")
	}
}

func TestWF5_ASeekRightAfterTheAckGivesTheRunWithoutItsJournal(t *testing.T) {
	r := newStepRig(t)
	r.take("q").step("one", "1").end("completed", "")
	r.seekJobs(toTheStart)
	assert.Assert(t, !r.popAs("", 10).want("a").Messages[0].Journal)
}

func TestWF5_AReplayGivesNoCopyOfASuspendedJob(t *testing.T) {
	r := newPoolRig(t, "onExpiry=deadLetter")
	r.pushJob("a", func(it *produce.PushItem) { it.Options.TTLSeconds = 3 }) // which its first message outlives
	r.sleepOften(2)
	r.take("q").sleep("long", state.Hour)
	r.seekJobs(toTheStart)
	r.states("a=suspended")
	r.idle("q")
	r.lastingStates("a=suspended")
	r.popAs("new", 10).want("")
	assert.Equal(t, len(r.b.Engine.State.DeadLetters), 0)

	r.runFor(state.Hour)
	r.popAs("new", 10).want("")
	assert.Assert(t, r.popAs("", 10).want("a").Messages[0].Journal)
}

func TestWF5_OnlyItsOwnGroupGetsAJobThatHasWoken(t *testing.T) {
	r := newStepRig(t)
	r.sleepOften(2)
	r.seekJobs(toTheStart)
	r.popAs("new", 10).want("")
	assert.Assert(t, r.popAs("", 10).want("a").Messages[0].Journal)
}

func TestWF5_AReplayGivesNoCopyOfARetriedDeadLetter(t *testing.T) {
	r := newStepRig(t)
	r.take("q").step("one", "1").end("dlq", "")
	r.retryJob("a")
	r.seekJobs(toTheStart)
	r.states("a=waiting")
	got := r.popAs("", 10)
	assert.Assert(t, len(got.Messages) == 1 && got.Messages[0].Journal, "%d messages", len(got.Messages))
	r.lastingStates("a=running")
}

func TestWF5_ASeekGivesAJobOnceThatWasRetriedVeryOften(t *testing.T) {
	r := newStepRig(t)
	for range 250 {
		r.claim("q").end("dlq", "")
		r.retryJob("a")
	}
	r.claim("q").step("one", "1").end("completed", "")
	r.seekJobs(toTheStart)
	assert.Equal(t, len(r.popAs("", 1000).Messages), 1)
}

func TestWF5_AReplayGivesNoCopyOfAJobThatWasRetriedBeforeItsFirstStep(t *testing.T) {
	r := newStepRig(t)
	for range 2 {
		r.take("q").end("dlq", "")
		r.retryJob("a")
	}
	r.flushed()
	r.reopen()
	r.take("q").sleep("nap", state.Hour)
	r.seekJobs(toTheStart)
	r.idle("q")
	r.lastingStates("a=suspended")
}

// replays checks what a new group gets before any background work, and deletes that group.
func (r *rig) replays(want string) {
	r.Helper()
	r.popAs("replay", 10).want(want)
	_, _, err := r.b.Admin.DeleteGroup(r.Context(), state.DefaultTenant, "replay", new("q"), true)
	r.must(err)
}

// retryAndComplete retries the dead letter a, completes it, and returns the id of its new message.
func (r *rig) retryAndComplete(work func(*stepWorker)) string {
	r.Helper()
	_, err := r.b.Jobs.Retry(r.Context(), scopeOfQ(state.QueueMode), refOf("a"), nil)
	r.must(err)
	w := r.take("q")
	work(w)
	r.checkpointed(true)
	w.end("completed", "")
	return string(w.Messages[0].TxnID)
}

func TestWF5_ANewGroupGetsARetriedRunOnce(t *testing.T) {
	nothing, step := func(*stepWorker) {}, func(w *stepWorker) { w.step("one", "1") }
	for name, work := range map[string][2]func(*stepWorker){
		"a step before the retry": {step, nothing},
		"a step after the retry":  {nothing, step},
		"only an event":           {nothing, func(w *stepWorker) { w.r.must(w.r.trySend("a", "e", "1")) }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStepRig(t)
			first := r.take("q")
			work[0](first)
			first.end("dlq", "")
			last := r.retryAndComplete(work[1])
			r.replays(last)
			r.checkpointed(false)
			r.reopen()
			r.replays(last)
		})
	}
}

func TestWF5_ARefusedRequestBeginsNoRun(t *testing.T) {
	tooLarge := []byte(`"` + strings.Repeat("x", 2<<20) + `"`)
	for name, request := range map[string]func(*stepWorker) error{
		"a gap": func(w *stepWorker) error {
			return w.tryRecord(job.Step{Entry: stepOf("gap", "1").Entry, Sequence: 2})
		},
		"a child in an ordered queue": func(w *stepWorker) error { return w.tryRecord(childrenOf(kid("ordered"))) },
		"a restart": func(w *stepWorker) error {
			_, err := w.r.b.Jobs.Restart(w.r.Context(), w.held, tooLarge)
			return err
		},
		"a suspension": func(w *stepWorker) error {
			defer w.r.b.Jobs.DeferSuspensions(func(*state.Partition) bool { return true })()
			_, err := w.r.b.Jobs.Suspend(w.r.Context(), w.held, job.Suspension{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStepRig(t)
			r.settings("ordered", "delivery=ordered")
			r.take("q").end("dlq", "")
			r.retryAndComplete(func(w *stepWorker) {
				before := r.b.Engine.Log.Last()
				assert.Assert(t, request(w) != nil)
				assert.Equal(t, r.b.Engine.Log.Last(), before)
			})
			r.replays("a")
		})
	}
}

func TestWF5_AFirstSuspensionSupersedesTheMessagesOfAllRetries(t *testing.T) {
	r := newStepRig(t)
	for range 2 {
		r.take("q").end("dlq", "")
		r.retryJob("a")
	}
	r.take("q").suspend(job.Suspension{Events: new(int64(0))})
	r.seekJobs(toTheStart)
	r.idle("q")
	r.lastingStates("a=suspended")
}

func TestWF5_ANewGroupGetsARunThatAnEventBeganOnADeadLetter(t *testing.T) {
	r := newStepRig(t)
	r.take("q").end("dlq", "")
	r.retryJob("a")
	w := r.take("q")
	w.end("dlq", "")
	r.runFor(state.Millisecond)
	r.must(r.trySend("a", "e", "1"))
	r.replays(string(w.Messages[0].TxnID))
}

// seekAs moves a group to the start of q.
func (r *rig) seekAs(group string) {
	r.Helper()
	seek := admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", Group: group, To: toTheStart}
	_, err := r.b.Admin.Seek(r.Context(), seek)
	r.must(err)
}

func TestWF5_TheRecordThatEndsARetriedRunReleasesIt(t *testing.T) {
	for name, end := range map[string]func(*stepWorker){
		"an ack":        func(w *stepWorker) { w.end("completed", "") },
		"a dead letter": func(w *stepWorker) { w.end("dlq", "") },
		"a seek":        func(w *stepWorker) { w.r.seekJobs(admin.SeekTarget{ToEnd: true}) },
		"the delivery limit": func(w *stepWorker) {
			w.r.later(state.Hour)
			w.r.popAs("", 1).want("")
		},
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", restarts), func(t *testing.T) {
				r := newStepRig(t, "maxDeliveries=1")
				r.take("q").step("one", "1").end("dlq", "")
				r.retryJob("a")
				w := r.take("q")
				r.popAs("other", 10).want("")
				end(w)
				if restarts {
					r.reopen()
				}
				last := string(w.Messages[0].TxnID)
				r.replays(last)
				r.popAs("other", 10).want("")
				r.seekAs("other")
				r.popAs("other", 10).want(last)
			})
		}
	}
}

func TestWF5_ATransactionMayEndARetriedRunAndAJobOfAnotherGroup(t *testing.T) {
	for _, first := range []int{0, 1} {
		r := newStepRig(t)
		r.take("q").step("one", "1").end("dlq", "")
		r.pushTo("q", "", "b", "c")
		r.popAs("", 10).want("b c").settleJobs("completed")
		r.retryJob("a")
		w, other := r.take("q"), r.popAs("other", 1).want("b")
		ops := []consume.TxnOp{
			{Ack: &w.itemsFor("completed")[0]}, {Ack: &other.itemsFor("completed")[0], Group: "other"},
		}
		assert.Equal(t, r.transact([]consume.TxnOp{ops[first], ops[1-first]}).Reason, "")
		r.replays("b c " + string(w.Messages[0].TxnID))
		r.reopen()
		r.popAs("other", 10).want("c")
	}
}

func TestWF5_ARetriedRunIsReleasedAfterTheDeletionOfItsGroup(t *testing.T) {
	r := newStepRig(t)
	r.take("q").step("one", "1").end("dlq", "")
	last := string(r.retryJob("a").Current.ID)
	r.popAs("other", 10).want("")
	_, _, err := r.b.Admin.DeleteGroup(r.Context(), state.DefaultTenant, state.QueueMode, new("q"), true)
	r.must(err)
	r.runFor(state.Millisecond)
	r.replays(last)
	r.popAs("other", 10).want("")
}

func TestWF5_AGroupThatHasHadARunGetsItsRetryOnlyAfterASeek(t *testing.T) {
	r := newStepRig(t)
	r.take("q").step("one", "1").end("dlq", "")
	r.popAs("other", 10).want("a").ack("a=completed")
	r.pushTo("q", "", "plain")
	r.take("q").end("completed", "")
	last := r.retryAndComplete(func(*stepWorker) {})
	r.reopen()
	r.popAs("other", 10).want("plain").ack("plain=completed")
	got, err := r.b.Jobs.Get(r.Context(), job.Query{Scope: scopeOfQ("other"), Jobs: []job.Ref{{ID: []byte(last)}}})
	r.must(err)
	assert.Equal(t, got[0].State, job.Skipped)

	r.replays("plain " + last)
	r.seekAs("other")
	r.popAs("other", 10).want("plain " + last)
}

func TestWF5_ANewGroupGetsTheRunsThatHaveWokenBesideAnotherGroup(t *testing.T) {
	r := newStepRig(t)
	r.pushTo("q", "", "b", "c")
	for range 3 {
		r.take("q").sleep("nap", state.Minute)
	}
	r.popAs("other", 10).want("")
	r.runFor(2 * state.Minute)
	first, second, third := r.take("q"), r.take("q"), r.take("q")
	second.end("completed", "")
	r.replays(string(second.Messages[0].TxnID))
	first.end("completed", "")
	third.end("completed", "")
	r.replays("a b c")
	r.popAs("other", 10).want("")
}

func TestWF5_AQueueThatHasBecomeOrderedReplaysARunOnce(t *testing.T) {
	r := newPoolRig(t, "onExpiry=deadLetter")
	r.pushTo("q", "", "plain")
	r.take("q").end("completed", "")
	r.pushJob("a", func(it *produce.PushItem) { it.Options.TTLSeconds = 3 }) // which its first message outlives
	r.sleepOften(3)
	r.take("q").end("completed", "")
	r.runsInMemory(0)
	r.settings("q", "delivery=ordered")
	r.reopen()
	r.seekJobs(toTheStart)
	for _, group := range []string{"", "new"} {
		r.popAs(group, 10).want("plain").ack("plain=completed")
		r.popAs(group, 10).want("a").ack("a=completed")
		r.popAs(group, 10).want("")
	}
	assert.Equal(t, len(r.b.Engine.State.DeadLetters), 0)
}

func TestP11_AQueueStaysParallelWhileARunMayGoOn(t *testing.T) {
	r := newStepRig(t)
	isRefused := func() {
		t.Helper()
		r.runFor(state.Millisecond)
		_, err := r.b.Admin.Configure(r.Context(), admin.Configure{
			Tenant: state.DefaultTenant, Queue: "q", Settings: []state.Setting{{Name: "delivery", Text: "ordered"}},
		})
		r.wantCode(err, engine.CodeConflict)
	}
	r.take("q").sleep("nap", state.Second)
	isRefused()
	r.runFor(2 * state.Second)
	r.take("q").end("dlq", "")
	isRefused()
	r.retryAndComplete(func(*stepWorker) {})
	r.runFor(state.Millisecond)
	r.settings("q", "delivery=ordered")
}

// The links to the earlier retries of a job expire, so its last retry must not be taken for one of those.
func TestWF5_AStepOfAnEarlierRetryDoesNotSupersedeTheLast(t *testing.T) {
	r := newStepRig(t, "resultRetentionSeconds=60")
	for range 2 {
		r.take("q").end("dlq", "")
		r.retryJob("a")
	}
	r.runFor(10 * state.Minute)
	r.seekJobs(toTheStart)
	r.take("q")
	r.take("q").step("one", "1")
	assert.Equal(t, len(r.popAs("", 10).Messages), 1)
}

func TestWF5_WhatASuspensionLeavesInMemoryGoesWithItsMessage(t *testing.T) {
	const jobs = 600 // more than one row holds
	r := newPoolRig(t)
	before := r.b.Engine.State.Rows.Len()
	for i := range jobs {
		r.pushTo("q", "", fmt.Sprint(i))
		r.claim("q").suspend(job.Suspension{Events: new(int64(0))})
	}
	r.pushTo("q", "", "plain")
	r.runFor(state.Second)
	r.seekJobs(toTheStart)
	r.popAs("", 10).want("plain").ack("plain=completed")

	_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
	r.must(err)
	r.runFor(state.Second)
	assert.Equal(t, r.b.Engine.State.Rows.Len(), before)
}
