package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// stepWorker is the worker of one delivery.
type stepWorker struct {
	*popped
	held job.Report
}

// take fires the timers that are due, and claims the next job of a queue.
func (r *rig) take(queue string) *stepWorker {
	r.Helper()
	r.runFor(state.Millisecond)
	r.runFor(state.Millisecond) // the end of a child has made a timer due
	return r.claim(queue)
}

// claim is take without any background work.
func (r *rig) claim(queue string) *stepWorker {
	r.Helper()
	p := &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Batch = queue, 1 })}
	assert.Assert(r, len(p.Messages) == 1, "queue %s has no job", queue)
	scope := job.Scope{Tenant: state.DefaultTenant, Queue: queue}
	return &stepWorker{p, job.Report{Scope: scope, Ref: job.Ref{ID: p.Messages[0].TxnID}, Lease: p.LeaseID.String()}}
}

func (r *rig) idle(queue string) {
	r.Helper()
	r.runFor(state.Millisecond)
	r.runFor(state.Millisecond)
	assert.Equal(r, len(r.popReq(func(q *consume.PopRequest) { q.Queue = queue }).Messages), 0)
}

func (w *stepWorker) tryRecord(step job.Step) error {
	if step.Sequence == 0 {
		page, err := w.r.b.Jobs.Journal(w.r.Context(), job.JournalQuery{Report: w.held, From: 1 << 40})
		if err != nil {
			return err
		}
		step.Sequence = page.Run.Written + 1
	}
	_, err := w.r.b.Jobs.Record(w.r.Context(), w.held, &step)
	return err
}

func stepOf(name, value string) job.Step {
	return job.Step{Entry: journal.Entry{Kind: journal.Step, Name: name, Value: value}}
}

func (w *stepWorker) step(name, value string) *stepWorker {
	w.r.Helper()
	w.r.must(w.tryRecord(stepOf(name, value)))
	return w
}

func childrenOf(items ...produce.PushItem) job.Step {
	return job.Step{Entry: journal.Entry{Kind: journal.Children, Name: "kids"}, Children: items}
}

func kid(queue string) produce.PushItem { return produce.PushItem{Queue: queue, Payload: []byte("1")} }

// awaitChildren pushes children, and suspends the job until they have ended.
func (w *stepWorker) awaitChildren(items ...produce.PushItem) {
	w.r.Helper()
	w.r.must(w.tryRecord(childrenOf(items...)))
	w.suspend(job.Suspension{ChildrenEnded: new(int64(len(items)))})
}

func (w *stepWorker) suspend(s job.Suspension) job.State {
	w.r.Helper()
	now, err := w.r.b.Jobs.Suspend(w.r.Context(), w.held, s)
	w.r.must(err)
	return now
}

// sleep records a sleep, and suspends the job until that is over.
func (w *stepWorker) sleep(name string, d int64) job.State {
	w.r.Helper()
	w.r.must(w.tryRecord(job.Step{
		Entry: journal.Entry{Kind: journal.Sleep, Name: name}, DelayMS: new(d / state.Millisecond),
	}))
	entries := w.r.entries(w.held)
	return w.suspend(job.Suspension{Until: entries[len(entries)-1].Until})
}

func (w *stepWorker) end(how, result string) {
	w.r.Helper()
	items := ackCallOf(w.r.T, w.Messages[0].JobHandle, w.held.Lease, "x="+how)
	items[0].TxnID = w.Messages[0].TxnID
	if result != "" {
		items[0].Result = []byte(result)
	}
	results := w.r.ackItems(w.Group, items)
	assert.Assert(w.r, results[0].Success, "%+v", results)
}

// entries reads all pages of a journal.
func (r *rig) entries(of job.Report) (all []journal.Entry) {
	r.Helper()
	for query := (job.JournalQuery{Report: of}); ; {
		page, err := r.b.Jobs.Journal(r.Context(), query)
		r.must(err)
		all, query.Earlier = slices.Concat(page.Entries, all), page.Earlier
		if page.Earlier == "" {
			return all
		}
	}
}

// journal checks the entries of a job of q, such as "step:a=1 child:2:failed=broken".
func (r *rig) journal(name, want string) {
	r.Helper()
	var got []string
	for i, x := range r.entries(job.Report{Scope: scopeOfQ(""), Ref: refOf(name)}) {
		assert.Equal(r, x.Index, int64(i))
		text := journal.KindNames[x.Kind] + ":" + x.Name
		if x.Kind == journal.Child {
			text += fmt.Sprint(x.Number, ":", x.State)
		}
		if x.Value+x.Error != "" {
			text += "=" + x.Value + x.Error
		}
		got = append(got, text)
	}
	assert.Equal(r, strings.Join(got, " "), want)
}

// lastingJournal is journal, also from the disk and after a restart.
func (r *rig) lastingJournal(name, want string) {
	r.Helper()
	for _, change := range []func(){func() {}, r.flushed, r.reopen} {
		change()
		r.journal(name, want)
	}
}

func (r *rig) trySend(name, event, value string) error {
	_, err := r.b.Jobs.Send(r.Context(), scopeOfQ(""), refOf(name), job.Event{Name: event, Value: []byte(value)})
	return err
}

func (r *rig) runsInMemory(want int) {
	r.Helper()
	r.runFor(state.Millisecond)
	assert.Equal(r, r.b.Engine.State.Runs.Len(), want)
}

// newStepRig has the job a in q.
func newStepRig(t *testing.T, options ...string) *rig {
	r := newPoolRig(t, append([]string{"leaseTime=60"}, options...)...)
	r.pushTo("q", "", "a")
	return r
}

func TestWF3_AStepIsRecordedOnceAndOnlyUnderItsLease(t *testing.T) {
	r := newStepRig(t)
	first := r.take("q")
	assert.Assert(t, !first.Messages[0].Journal)
	first.step("one", "1")
	repeated, gap := stepOf("other", "2"), stepOf("gap", "3")
	repeated.Sequence, gap.Sequence = 1, 3
	r.must(first.tryRecord(repeated))
	r.wantCode(first.tryRecord(gap), engine.CodeBadRequest)

	r.pass(61 * state.Second)
	second := r.take("q")
	assert.Assert(t, second.Messages[0].Journal)
	late := stepOf("late", "4")
	late.Sequence = 2
	r.wantCode(first.tryRecord(late), engine.CodeConflict)
	_, err := r.b.Jobs.Suspend(r.Context(), first.held, job.Suspension{})
	r.wantCode(err, engine.CodeConflict)
	_, err = r.b.Jobs.Restart(r.Context(), first.held, []byte("1"))
	r.wantCode(err, engine.CodeConflict)
	second.step("two", "2")
	r.lastingJournal("a", "step:one=1 step:two=2")

	second.end("completed", "")
	r.journal("a", "step:one=1 step:two=2")
	r.runsInMemory(0)
	r.lastingJournal("a", "step:one=1 step:two=2")
}

func TestWF1_StepsNeedAJobOfOneGroup(t *testing.T) {
	r := newStepRig(t)
	r.pushTo("q", "ordered", "o")
	r.wantCode(r.trySend("ordered/o", "e", "1"), engine.CodeBadRequest)
	r.take("q").step("one", "1").sleep("nap", state.Hour)
	r.wantCode(r.take("q").tryRecord(stepOf("one", "1")), engine.CodeBadRequest)
	r.pushTo("plain", "", "p")
	r.wantCode(r.take("plain").tryRecord(stepOf("one", "1")), engine.CodeBadRequest)

	r = newStepRig(t)
	r.must(r.trySend("a", "early", "0")) // which begins a run without a group
	held, other := r.popAs("first", 1).want("a"), r.popAs("second", 1).want("a")
	w := &stepWorker{held, job.Report{Scope: scopeOfQ(""), Ref: refOf("a"), Lease: held.LeaseID.String()}}
	w.step("one", "1")
	intruder := &stepWorker{other, job.Report{Scope: scopeOfQ(""), Ref: refOf("a"), Lease: other.LeaseID.String()}}
	assert.ErrorContains(t, intruder.tryRecord(stepOf("two", "2")), `belong to the consumer group "first"`)
	other.ack("a=completed")
	w.suspend(job.Suspension{Events: new(int64(1))})
	r.must(r.trySend("a", "go", "1"))
	r.runFor(state.Millisecond)
	r.popAs("second", 1).want("")
	assert.Assert(t, r.popAs("first", 1).want("a").Messages[0].Journal)
}

func TestWF5_ASleepingJobHoldsNoWorkerAndWakesOnce(t *testing.T) {
	r := newStepRig(t, "retryLimit=1")
	r.take("q").end("failed", "")
	first := r.take("q")
	first.log("a", "before")
	assert.Equal(t, first.step("one", "1").sleep("nap", state.Hour), job.Suspended)
	r.lastingStates("a=suspended")
	assert.Equal(t, r.listed(job.Suspended)+"|"+r.listed(job.Scheduled)+"|"+r.listed(job.Completed), "a||")
	counts, err := r.b.Jobs.Count(r.Context(), scopeOfQ(""))
	r.must(err)
	for s, n := range counts.Jobs {
		assert.Equal(t, n == 1, s == job.Suspended, "%d are %s", n, s)
	}
	r.pass(2 * state.Minute)
	r.wantStatuses("duplicate", version("2"))
	r.pass(57 * state.Minute)
	r.idle("q")

	r.runFor(state.Minute + state.Second)
	r.states("a=waiting")
	second := r.take("q")
	second.want("a").attempt(1)
	assert.Assert(t, second.Messages[0].Journal)
	assert.Equal(t, string(second.Messages[0].Payload), string(first.Messages[0].Payload))
	assert.Equal(t, string(second.Messages[0].Headers), `{"queen:originalId":"`+first.Messages[0].ID.String()+`"}`)
	query := job.Query{Scope: scopeOfQ(""), Jobs: []job.Ref{refOf("a")}, History: true}
	jobs, err := r.b.Jobs.Get(r.Context(), query)
	r.must(err)
	assert.Equal(t, len(jobs[0].History), 3)
	assert.Equal(t, jobs[0].History[1].Log[0].Text, "before")
	second.end("failed", "") // it has a new retry budget
	r.take("q").end("completed", "7")
	r.idle("q")
	r.lastingStates("a=completed")
	r.lastingJournal("a", "step:one=1 sleep:nap")
	r.runsInMemory(0)
}

func TestWF5_AJobThatIsCancelledOrReplacedIsNotSuspended(t *testing.T) {
	r := newStepRig(t)
	w := r.take("q")
	r.cancel("", "a")
	assert.Equal(t, w.sleep("nap", state.Hour), job.Cancelled)
	r.lastingStates("a=cancelled")

	r = newStepRig(t)
	w = r.take("q")
	r.wantStatuses("scheduled", version("2", "replace"))
	assert.Equal(t, w.sleep("nap", state.Hour), job.Cancelled)
	r.pass(state.Second)
	next := r.take("q")
	assert.Equal(t, fmt.Sprint(string(next.Messages[0].Payload), next.Messages[0].Journal), "2false")

	next.sleep("nap", state.Hour)
	r.cancel("", "a")
	r.journal("a", "sleep:nap")
	r.lastingStates("a=cancelled")
	r.lastingJournal("a", "sleep:nap")
	r.runsInMemory(0)
}

func TestWF5_ASuspendedJobEndsWithItsQueue(t *testing.T) {
	for _, isDue := range []bool{false, true} {
		r := newStepRig(t)
		r.take("q").sleep("nap", state.Hour)
		_, err := r.b.Admin.DeleteQueue(r.Context(), state.DefaultTenant, "q")
		r.must(err)
		if isDue { // the timer then comes before the end of the run
			r.pass(2 * state.Hour)
		}
		r.runsInMemory(0)
		assert.Equal(t, r.b.Engine.State.Timers.Len(), 0)
		assert.Assert(t, r.b.Engine.State.Queue(state.DefaultTenant, "q") == nil)
	}
}

func TestWF5_TheDeletionOfAQueueFreesTheIDOfASuspendedJobAtOnce(t *testing.T) {
	r := newStepRig(t)
	r.take("q").sleep("nap", state.Hour)
	_, err := r.b.Admin.DeleteQueue(r.Context(), state.DefaultTenant, "q")
	r.must(err)
	r.settings("q", "delivery=parallel")
	r.wantStatuses("queued", version("2")) // before the background work has removed the timer
	r.states("a=waiting")
	next := r.take("q")
	assert.Equal(t, fmt.Sprint(string(next.Messages[0].Payload), next.Messages[0].Journal), "2false")
	r.runsInMemory(0)
}

func TestWF6_AnEventIsKeptWheneverItComes(t *testing.T) {
	r := newStepRig(t)
	r.pushJob("delayed", inAnHour)
	r.must(r.trySend("delayed", "early", "0"))
	r.must(r.trySend("a", "early", "1"))
	w := r.take("q")
	assert.Assert(t, w.Messages[0].Journal)
	r.must(r.trySend("a", "unseen", "2"))
	w.suspend(job.Suspension{Events: new(int64(1))})
	r.take("q").suspend(job.Suspension{Events: new(int64(2))})
	r.reopen()
	r.idle("q")
	r.must(r.trySend("a", "late", "3"))
	r.take("q").end("dlq", "")
	r.runsInMemory(2)
	r.must(r.trySend("a", "dead", "4"))
	r.retryJob("a")
	r.take("q").end("completed", "")
	r.wantCode(r.trySend("a", "over", "5"), engine.CodeConflict)
	r.wantCode(r.trySend("unknown", "lost", "6"), engine.CodeNotFound)
	r.lastingJournal("a", "event:early=1 event:unseen=2 event:late=3 event:dead=4")

	r.pass(state.Hour)
	assert.Assert(t, r.take("q").want("delayed").Messages[0].Journal)
	r.journal("delayed", "event:early=0")
}

func TestWF8_ARetryResumesOrForgetsSteps(t *testing.T) {
	r := newStepRig(t)
	retryFrom := func(step string) error {
		_, err := r.b.Jobs.RetryFrom(r.Context(), scopeOfQ(""), refOf("a"), step, nil)
		return err
	}
	w := r.take("q").step("one", "1").step("two", "2")
	r.must(r.trySend("a", "e", "0"))
	r.wantCode(retryFrom("two"), engine.CodeConflict)
	w.step("three", "3").end("dlq", "")
	r.runFor(3 * state.Day)
	r.reopen()
	r.wantCode(retryFrom("nothing"), engine.CodeBadRequest)
	r.states("a=failed")
	r.must(retryFrom("two"))
	r.lastingJournal("a", "step:one=1 event:e=0")

	r.take("q").step("two", "22").sleep("nap", state.Day)
	r.states("a=suspended")
	r.retryJob("a")
	w = r.take("q")
	w.want("a")
	page, err := r.b.Jobs.Journal(r.Context(), job.JournalQuery{Report: w.held, From: 3})
	r.must(err)
	assert.Assert(t, len(page.Entries) == 1 && page.Entries[0].Until <= page.Now, "%+v", page)
	assert.Equal(t, fmt.Sprint(page.Run.Generation, page.Run.Written), "1 5")
	w.end("dlq", "")
	_, err = r.b.DeadLetters.DeleteDeadLetter(r.Context(), state.DefaultTenant, r.job("a").DeadLetter)
	r.must(err)
	r.runsInMemory(0)
}

func TestWF8_AnExpiredJobKeepsItsJournalForItsDeadLetter(t *testing.T) {
	r := newPoolRig(t, "onExpiry=deadLetter")
	r.pushJob("a", func(it *produce.PushItem) { it.Options.TTLSeconds = 5 })
	r.take("q").step("one", "1").end("failed", "")
	r.runFor(10 * state.Second)
	r.idle("q") // which makes the dead letter
	r.runFor(state.Second)
	r.retryJob("a")
	w := r.take("q")
	assert.Assert(t, w.Messages[0].Journal)
	w.end("completed", "")
	r.runsInMemory(0)
	r.journal("a", "step:one=1")
}

func TestWF8_ARestartKeepsOnlyTheEventsThatAreNotTaken(t *testing.T) {
	r := newStepRig(t)
	w := r.take("q").step("one", "1")
	r.must(r.trySend("a", "taken", "1"))
	r.must(r.trySend("a", "kept", "2"))
	r.must(w.tryRecord(job.Step{Entry: journal.Entry{Kind: journal.Received, Name: "taken", Number: 1}}))
	now, err := r.b.Jobs.Restart(r.Context(), w.held, []byte(`"next"`))
	r.must(err)
	assert.Equal(t, now, job.Suspended)
	r.lastingJournal("a", "event:kept=2")
	assert.Equal(t, string(r.take("q").step("one", "11").Messages[0].Payload), `"next"`)
	r.journal("a", "event:kept=2 step:one=11")
}

func TestWF9_AJournalHasLimitsAndIsReadInPages(t *testing.T) {
	r := newStepRig(t)
	r.pushTo("q", "", "b")
	w, large := r.take("q"), r.take("q")
	value := `"` + strings.Repeat("x", journal.MaxValueBytes-2) + `"`
	r.wantCode(large.tryRecord(stepOf("large", value+" ")), engine.CodePayloadTooLarge)
	r.wantCode(large.tryRecord(stepOf(strings.Repeat("n", 257), "1")), engine.CodeBadRequest)
	for i := range journal.MaxSteps {
		w.step(fmt.Sprint(i), fmt.Sprint(i))
		if i%150 == 0 && i/150 < 63 {
			large.step(fmt.Sprint(i), value)
		}
	}
	assert.ErrorContains(t, w.tryRecord(stepOf("more", "1")), "limit of 10000 steps and events")
	r.wantCode(r.trySend("a", "more", "1"), engine.CodePayloadTooLarge)
	assert.ErrorContains(t, large.tryRecord(stepOf("more", value)), "limit of 16777216 bytes")
	r.flushed()
	for i, x := range r.entries(w.held) {
		assert.Equal(t, fmt.Sprint(x.Index, " ", x.Name, " ", x.Value), fmt.Sprint(i, i, i))
	}
	assert.Equal(t, fmt.Sprint(len(r.entries(w.held)), len(r.entries(large.held))), "10000 63")

	page, err := r.b.Jobs.Journal(r.Context(), job.JournalQuery{Report: large.held})
	r.must(err)
	_, err = r.b.Jobs.Journal(r.Context(), job.JournalQuery{Report: w.held, Earlier: page.Earlier})
	r.wantCode(err, engine.CodeBadRequest) // it leads into the journal of another job
}

func TestWF5_ASleepKeepsItsLengthIfTheClockIsSetBackBeforeTheSuspension(t *testing.T) {
	c := newClockRig(t, 0)
	c.settings("q", "delivery=parallel")
	c.pushTo("q", "", "a")
	w := c.holdNext("q")
	c.must(w.tryRecord(job.Step{Entry: journal.Entry{Kind: journal.Sleep, Name: "nap"}, DelayMS: new(int64(60_000))}))
	until := c.entries(w.held)[0].Until
	c.set(-state.Hour)
	w.suspend(job.Suspension{Until: until})

	c.run(state.Second)
	w = c.holdNext("q") // its worker reads the journal again
	w.suspend(job.Suspension{Until: c.entries(w.held)[0].Until})
	c.run(55 * state.Second)
	c.pop(1).want("")
	c.run(5 * state.Second)
	c.pop(1).want("a")
}
