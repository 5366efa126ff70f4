package broker

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/admin"
	"queend/internal/queue/erase"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// In these tests something else happens to a run between two parts of one change.

func TestWF8_AnExpiredJobKeepsItsJournalUntilItIsADeadLetter(t *testing.T) {
	for _, examinedAs := range []string{"a child", "a run after a start"} {
		t.Run(examinedAs, func(t *testing.T) {
			r := newPoolRig(t, "leaseTime=60", "onExpiry=deadLetter")
			if examinedAs == "a child" {
				r.settings("p", "delivery=parallel")
				r.pushTo("p", "", "parent")
				child := kid("q")
				child.Options.TTLSeconds = 30
				r.take("p").awaitChildren(child)
			} else {
				r.pushJob("a", func(it *produce.PushItem) { it.Options.TTLSeconds = 30 })
			}
			w := r.take("q").step("charge", "1")
			w.end("failed", "")
			r.later(31 * state.Second)
			r.reopen()
			r.b.Jobs.EndRuns(engine.Request)
			r.idle("q") // which files it
			r.retryJob(string(w.held.ID))
			assert.Assert(t, r.take("q").Messages[0].Journal)
			r.journal(string(w.held.ID), "step:charge=1")
		})
	}
}

func TestWF7_ACopyOfAParentInAnotherTenantLeavesItsChildrenAlone(t *testing.T) {
	r := newStepRig(t)
	r.take("q").awaitChildren(kid("kids"))
	runs, _, err := r.b.Jobs.ExportRuns(r.Context(), scopeOfQ(""), "")
	r.must(err)
	other := queend.ID{9}
	parallel := []state.Setting{{Name: "delivery", Text: "parallel"}}
	_, err = r.b.Admin.Configure(r.Context(), admin.Configure{Tenant: other, Queue: "q", Settings: parallel})
	r.must(err)
	_, err = r.b.Jobs.ImportRuns(r.Context(), &job.RunImport{
		Tenant: other, Queue: "q", Runs: runs,
		Links: []job.ParentLink{{Parent: runs[0].Ref, ChildLink: runs[0].Awaited[0]}},
	})
	r.must(err)
	r.runFor(state.Second)
	r.cancel("", "a")
	r.idle("kids")
}

func TestWF7_ACancelReachesTheChildrenOfAJobThatCompletesAnyway(t *testing.T) {
	r := newStepRig(t)
	w := r.take("q")
	r.must(w.tryRecord(childrenOf(kid("kids"))))
	r.cancel("", "a")
	w.end("completed", "")
	r.idle("kids")
}

func TestWF9_EventsLeaveRoomForTheWaitsThatTakeThem(t *testing.T) {
	r := newStepRig(t)
	for range journal.MaxSteps / 10 * 9 {
		r.must(r.trySend("a", "sale", "1"))
	}
	assert.ErrorContains(t, r.trySend("a", "sale", "1"), "too full for an event")
	r.must(r.take("q").tryRecord(job.Step{Kind: journal.Wait, Name: "first sale", Event: "sale"}))
}

func TestWF8_ARefusedRetryForgetsNoStep(t *testing.T) {
	r := newStepRig(t, "maxMessages=1")
	r.take("q").step("one", "1").step("two", "2").end("dlq", "")
	r.pushTo("q", "", "b")
	_, err := r.b.Jobs.RetryFrom(r.Context(), scopeOfQ(""), refOf("a"), "two", nil)
	r.wantCode(err, engine.CodeQueueFull)
	r.journal("a", "step:one=1 step:two=2")

	r.take("q").end("completed", "")
	_, err = r.b.Jobs.RetryFrom(r.Context(), scopeOfQ(""), refOf("a"), "two", nil)
	r.must(err)
	r.lastingJournal("a", "step:one=1")
}

func TestWF5_NoJobEscapesAnErasureBySuspending(t *testing.T) {
	const jobs, workers = 1500, 4
	r := newPoolRig(t, "leaseTime=600")
	var held []job.Report
	for i := range jobs {
		r.pushTo("q", "ann/~", fmt.Sprint(i))
		held = append(held, r.take("q").step("one", "1").held)
	}
	var all sync.WaitGroup
	begun := make(chan struct{}, jobs)
	for first := range workers {
		all.Go(func() {
			for i := first; i < jobs; i += workers {
				_, err := r.b.Jobs.Suspend(r.Context(), held[i], job.Suspension{Events: new(int64(0))})
				_, isRefused := errors.AsType[*engine.Refusal](err)
				assert.Check(t, err == nil || isRefused, "%v", err)
				begun <- struct{}{}
			}
		})
	}
	for range jobs / 3 { // their timers keep the erasure busy while the others suspend
		<-begun
	}
	erasure := r.beginErasure(erase.Request{Prefix: "ann/"})
	all.Wait()
	r.finishErasure(erasure.ID)
	assert.Equal(t, r.b.Engine.State.Timers.Len(), 0)
}

func TestWF7_ACancelDoesNotOutlastTheRetryOfAChildWithChildren(t *testing.T) {
	r := newStepRig(t)
	r.settings("p", "delivery=parallel")
	r.take("q").end("completed", "")
	r.pushTo("q", "", "parent")
	r.take("q").awaitChildren(kid("q"))
	c := r.take("q")
	r.must(c.tryRecord(childrenOf(kid("p"))))
	grandchild := r.take("p")
	c.end("dlq", "")
	r.runFor(state.Second)
	r.cancel("", "parent")
	r.runFor(state.Second)
	r.retryJob(string(c.held.ID))
	again := r.take("q")
	grandchild.end("completed", "")
	r.runFor(state.Second)
	more := childrenOf(kid("kids"))
	more.Name = "more"
	r.must(again.tryRecord(more))
	again.end("completed", "")
	r.take("kids").end("completed", "")
	r.runFor(2 * state.Second)
	assert.Equal(t, r.b.Engine.State.Runs.Len(), 0)
}

func TestWF8_AnExpiredJobDoesNotKeepTheJournalsOfOthers(t *testing.T) {
	r := newPoolRig(t, "resultRetentionSeconds=3600", "onExpiry=deadLetter", "leaseTime=60")
	r.pushJob("a", func(it *produce.PushItem) { it.Options.TTLSeconds = 30 })
	w := r.take("q").step("one", "1")
	for i := range 10 {
		r.pushTo("q", "", fmt.Sprint(i))
		var noise []byte
		for len(noise) < 50<<10 {
			noise = fmt.Appendf(noise, "%x", r.cfg.Rand.Uint64())
		}
		r.take("q").step("large", `"`+string(noise)+`"`).end("completed", "")
	}
	w.end("failed", "")
	r.flushed()
	r.runFor(3 * state.Hour)
	r.b.Jobs.EndRuns(engine.Request)
	r.runFor(2 * state.Minute)
	r.runFor(2 * state.Minute)
	r.runFor(3 * state.Hour)
	r.runFor(2 * state.Minute)
	if n := r.journalBytes(); n > 1<<10 {
		t.Errorf("%d bytes are left, runs %d", n, r.b.Engine.State.Runs.Len())
	}
}

func TestWF7_ARetryDetachesAChildAtOnce(t *testing.T) {
	r := newStepRig(t)
	r.take("q").awaitChildren(kid("children"))
	c := r.take("children")
	r.must(c.tryRecord(childrenOf(kid("old"))))
	grandchild := r.take("old")
	c.end("dlq", "")
	r.runFor(state.Second)
	r.cancel("", "a")
	r.runFor(state.Second)

	// No background work runs until the retried job has ended.
	_, err := r.b.Jobs.Retry(r.Context(), c.held.Scope, c.held.Ref, nil)
	r.must(err)
	again := r.claim("children")
	more := childrenOf(kid("new"))
	more.Name = "more"
	r.must(again.tryRecord(more))
	again.end("completed", "")

	r.take("new").end("completed", "")
	grandchild.end("completed", "")
	r.runFor(2 * state.Second)
	assert.Equal(t, r.b.Engine.State.Runs.Len(), 0)
}
