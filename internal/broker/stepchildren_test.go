package broker

import (
	"fmt"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/admin"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// pending returns the children that a job of q waits for, in pages of two.
func (r *rig) pending(name string) (all []job.Job) {
	r.Helper()
	for after := int64(0); ; {
		page, err := r.b.Jobs.Children(r.Context(), scopeOfQ(""), refOf(name), after, 2)
		r.must(err)
		all = append(all, page.Jobs...)
		if page.Next == "" {
			return all
		}
		_, err = fmt.Sscan(page.Next, &after)
		r.must(err)
	}
}

func TestWF7_AParentWakesWhenItsChildrenHaveEnded(t *testing.T) {
	r := newStepRig(t)
	r.take("q").awaitChildren(kid("kids"), kid("kids"), kid("kids"))
	first, second := r.take("kids"), r.take("kids")
	second.end("completed", `"two"`)
	r.idle("q")
	pending := r.pending("a")
	assert.Equal(t, fmt.Sprint(len(pending), pending[0].State, " ", pending[1].State), "2running waiting")
	page, err := r.b.Jobs.Journal(r.Context(), job.JournalQuery{Report: first.held})
	r.must(err)
	assert.Equal(t, page.ParentQueue+"/"+string(page.Parent.ID), "q/a")

	first.end("dlq:broken", "")
	r.reopen() // before that end is reported
	r.take("kids").sleep("nap", state.Hour)
	r.idle("q")
	r.pass(state.Hour)
	r.take("kids").end("completed", "")
	r.take("q").end("completed", "")
	const want = `children:kids child:2:completed="two" child:1:failed=broken child:3:completed`
	r.lastingJournal("a", want)

	_, err = r.b.Jobs.Retry(r.Context(), first.held.Scope, first.held.Ref, nil)
	r.must(err)
	r.take("kids").end("completed", "")
	r.runsInMemory(0)
	r.journal("a", want)
}

func TestWF7_NoParentWaitsForEver(t *testing.T) {
	kids := job.Scope{Tenant: state.DefaultTenant, Queue: "kids"}
	cancel := func(r *rig) {
		_, err := r.b.Jobs.Cancel(r.Context(), kids, r.pending("a")[0].Ref)
		r.must(err)
	}
	purge := func(r *rig) {
		_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "kids"})
		r.must(err)
	}
	deleteQueue := func(r *rig) {
		_, err := r.b.Admin.DeleteQueue(r.Context(), state.DefaultTenant, "kids")
		r.must(err)
	}
	seek := func(r *rig) {
		r.take("kids").end("retry", "")
		request := admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "kids", To: admin.SeekTarget{ToEnd: true}}
		_, err := r.b.Admin.Seek(r.Context(), request)
		r.must(err)
	}
	run := func(r *rig) { r.take("kids") }
	sleep := func(r *rig) { r.take("kids").sleep("nap", state.Day) }
	wait := func(r *rig) { r.runFor(31 * state.Second); r.runFor(2 * state.Minute) }
	plain := func(*produce.PushItem) {}
	for name, c := range map[string]struct {
		item    func(*produce.PushItem)
		options []string
		actions []func(*rig)
		want    string
	}{
		"cancel":                 {plain, nil, []func(*rig){cancel}, "cancelled"},
		"cancel of a lost lease": {plain, nil, []func(*rig){run, cancel, wait}, "cancelled"},
		"cancel while delayed":   {inAnHour, nil, []func(*rig){cancel}, "cancelled"},
		"cancel while suspended": {plain, nil, []func(*rig){sleep, cancel}, "cancelled"},
		"purge":                  {plain, nil, []func(*rig){purge}, "skipped=removed by a purge"},
		"seek":                   {plain, nil, []func(*rig){seek}, "skipped"},
		"deletion":               {plain, nil, []func(*rig){deleteQueue}, "cancelled"},
		"deletion while delayed": {inAnHour, nil, []func(*rig){deleteQueue}, "cancelled"},
		"deletion while asleep":  {plain, nil, []func(*rig){sleep, deleteQueue}, "cancelled"},
		"expiry without a worker": {
			func(it *produce.PushItem) { it.Options.TTLSeconds = 5 }, nil, []func(*rig){wait}, "expired",
		},
		"retention": {
			plain, []string{"maxWaitTimeSeconds=5"}, []func(*rig){wait, wait}, "skipped=removed by retention",
		},
		"timeout without a dead letter": {
			plain, []string{"retryLimit=0", "deadLetterQueue=false", "dlqAfterMaxRetries=false", "maxRunSeconds=30"},
			[]func(*rig){run, wait}, "failed=timed out",
		},
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/restarts=", restarts), func(t *testing.T) {
				r, child := newStepRig(t), kid("kids")
				r.settings("kids", append([]string{"delivery=parallel", "leaseTime=60"}, c.options...)...)
				c.item(&child)
				r.take("q").awaitChildren(child)
				for _, act := range c.actions {
					act(r)
					if restarts {
						r.reopen()
					}
				}
				r.take("q").end("completed", "")
				r.journal("a", "children:kids child:1:"+c.want)
				r.runsInMemory(0)
				assert.Equal(t, r.b.Engine.State.Timers.Len(), 0)
			})
		}
	}
}

func TestWF7_ACancelReachesAllDescendants(t *testing.T) {
	r := newStepRig(t)
	later := kid("later")
	inAnHour(&later)
	r.take("q").awaitChildren(kid("kids"), kid("kids"), kid("kids"), later)
	r.take("kids").awaitChildren(kid("waiting"))
	gone := r.take("kids")
	r.must(gone.tryRecord(childrenOf(kid("orphans"))))
	gone.end("completed", "")
	running := r.take("kids")
	r.runsInMemory(7)

	r.cancel("", "a")
	r.reopen()
	r.runsInMemory(2)
	r.must(running.tryRecord(childrenOf(kid("latecomers"))))
	assert.Equal(t, running.suspend(job.Suspension{}), job.Cancelled)
	r.runsInMemory(0)
	for _, queue := range []string{"q", "kids", "waiting", "orphans", "later", "latecomers"} {
		r.pass(state.Hour)
		r.idle(queue)
	}
	assert.Equal(t, len(r.entries(job.Report{Scope: scopeOfQ(""), Ref: refOf("a")})), 5)
}

func TestWF7_AReplacedParentCancelsItsChildrenUnlessItCompletes(t *testing.T) {
	for _, parent := range []string{"suspended", "retrying", "failed", "completed"} {
		t.Run(parent, func(t *testing.T) {
			r := newStepRig(t)
			w := r.take("q")
			r.must(w.tryRecord(childrenOf(kid("kids"))))
			switch parent {
			case "suspended":
				w.suspend(job.Suspension{ChildrenEnded: new(int64(1))})
			case "retrying":
				w.end("failed", "")
			}
			r.pushJobs(version("2", "replace"))
			if parent == "failed" || parent == "completed" {
				w.end(parent, "")
			}
			r.runFor(state.Second)
			if parent == "completed" {
				r.take("kids")
			} else {
				r.idle("kids")
			}
		})
	}
}

func TestWF7_ACancelledParentShowsItsChildrenAsTheyEnd(t *testing.T) {
	r := newStepRig(t)
	r.take("q").awaitChildren(kid("kids"), kid("kids"))
	running := r.take("kids")
	r.cancel("", "a")
	r.runsInMemory(2)
	r.lastingJournal("a", "children:kids child:2:cancelled")
	running.end("completed", "")
	r.runsInMemory(0)
	r.lastingJournal("a", "children:kids child:2:cancelled child:1:completed")
}

func TestWF7_ACancelBeforeTheFirstStepReachesTheChildren(t *testing.T) {
	r := newStepRig(t)
	w := r.take("q")
	r.runsInMemory(0)
	r.cancel("", "a")
	r.must(w.tryRecord(childrenOf(kid("kids"))))
	r.idle("kids")
	r.journal("a", "children:kids child:1:cancelled")
}

func TestWF7_ARunThatBeginsAfterItsCancelEndsWithItsLease(t *testing.T) {
	r := newStepRig(t)
	w := r.take("q")
	r.runsInMemory(0)
	r.cancel("", "a")
	w.step("one", "1")
	r.runsInMemory(1)
	r.pass(state.Minute)
	r.runsInMemory(0)
}

func TestWF7_AChildThatFailsAfterItsLifetimeIsReportedAtOnce(t *testing.T) {
	r, child := newStepRig(t), kid("kids")
	r.settings("kids", "delivery=parallel", "leaseTime=3600")
	child.Options.TTLSeconds = 5
	r.take("q").awaitChildren(child)
	w := r.take("kids")
	r.runFor(10 * state.Second)
	w.end("failed", "")
	r.take("q")
	r.journal("a", "children:kids child:1:expired")
}

func TestWF7_ACancelDoesNotOutlastTheRetryOfAFailedChild(t *testing.T) {
	r := newStepRig(t)
	r.take("q").awaitChildren(kid("kids"), kid("others"))
	child := r.take("kids")
	r.must(child.tryRecord(childrenOf(kid("before"))))
	child.end("dlq", "")
	r.cancel("", "a")
	r.idle("before")
	_, err := r.b.Jobs.Retry(r.Context(), child.held.Scope, child.held.Ref, nil)
	r.must(err)
	r.must(r.take("kids").tryRecord(childrenOf(kid("after"))))
	r.take("after")
}

func TestWF7_ChildrenArePushedAllOrNone(t *testing.T) {
	r := newStepRig(t)
	r.settings("small", "delivery=parallel", "maxMessages=2")
	r.pushTo("ordered", "", "o")
	named := kid("kids")
	named.TxnID = []byte("x")
	w := r.take("q")
	for _, bad := range []produce.PushItem{named, kid("ordered"), kid("")} {
		r.wantCode(w.tryRecord(childrenOf(kid("small"), bad)), engine.CodeBadRequest)
	}
	r.pushTo("small", "", "s")
	r.wantCode(w.tryRecord(childrenOf(kid("small"), kid("small"))), engine.CodeQueueFull)
	r.wantCode(w.tryRecord(childrenOf(kid("small"), kid("small"), kid("small"))), engine.CodeBadRequest)
	r.journal("a", "")
	r.runsInMemory(0)

	repeated := childrenOf(kid("kids"))
	repeated.Sequence = 1
	r.must(w.tryRecord(repeated))
	r.must(w.tryRecord(repeated))
	assert.Equal(t, len(r.pending("a")), 1)
	for range journal.MaxDepth - 1 {
		r.take("kids").awaitChildren(kid("kids"))
	}
	assert.ErrorContains(t, r.take("kids").tryRecord(childrenOf(kid("kids"))), "at most 32 levels")
	r.cancel("", "a")
	r.pass(2 * state.Minute)
	r.runFor(0)
	r.runFor(10 * state.Minute)
	r.runsInMemory(0)
}

func TestWF7_ManyChildrenAreEachReportedOnce(t *testing.T) {
	const n = 1000
	r := newStepRig(t)
	r.take("q").awaitChildren(slices.Repeat([]produce.PushItem{kid("kids")}, n)...)
	assert.Equal(t, len(r.pending("a")), n)
	_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "kids"})
	r.must(err)
	r.flushed()
	entries := r.entries(r.take("q").held)
	assert.Equal(t, len(entries), n+1)
	for i, x := range entries[1:] {
		assert.Equal(t, x.Number, int64(i+1))
	}
	r.runsInMemory(1)
}
