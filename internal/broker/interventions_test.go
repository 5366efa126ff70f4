package broker

import (
	"path/filepath"
	"strings"
	"testing"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

func (r *rig) pause(queue, group string, seconds int64) {
	r.Helper()
	target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: queue, Group: group}
	_, err := r.b.Admin.Pause(r.Context(), target, seconds)
	r.must(err)
}

func (r *rig) resume(queue, group string) {
	r.Helper()
	target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: queue, Group: group}
	_, err := r.b.Admin.Resume(r.Context(), target)
	r.must(err)
}

func TestA11_APauseAndItsEndSurviveEveryKindOfCheckpoint(t *testing.T) {
	r := formatRig(t, filepath.Join(t.TempDir(), "data"))
	for _, id := range series("filler", 100) { // a base that is large enough for a delta to follow
		r.pushTo("filler", id, id)
	}
	r.popAs("g", 1)
	r.push("a")
	r.pause("q", "g", 0)
	r.checkpointed(true)
	r.reopen()
	r.popAs("g", 1).want("")
	r.checkpointed(true)
	r.resume("q", "g")
	r.checkpointed(false)
	if chains := r.b.Store.Checkpointer.Chains(); len(chains[len(chains)-1].Files) < 2 {
		t.Fatal("the resume is in no delta")
	}
	r.reopen()
	r.popAs("g", 1).want("a")
}

func TestA12_APurgeFreesAPartitionFromItsLeaseAndDelay(t *testing.T) {
	r := newRig(t)
	r.push("a")
	held := r.popAs("holding", 1).want("a")
	r.popAs("waiting", 1).ack("a=failed~60000")
	_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
	r.must(err)
	r.push("b")
	r.popAs("holding", 1).want("b").attempt(1)
	r.popAs("waiting", 1).want("b").attempt(1)
	if got := held.ack("a=completed"); got[0].Success {
		t.Errorf("the ack of a purged batch: %+v", got)
	}
}

func TestA12_ADamagedMessageCanBeSkippedButNotKept(t *testing.T) {
	r := brokenPartition(t)
	r.popReq(func(q *consume.PopRequest) { q.Partitions, q.AutoAck = 10, true })
	skip := admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: "bad", DeadLetter: true}
	_, err := r.b.Admin.Skip(r.Context(), skip)
	r.wantCode(err, engine.CodeConflict)
	skip.DeadLetter = false
	for range 2 {
		got, err := r.b.Admin.Skip(r.Context(), skip)
		if r.must(err); got.TxnID != nil {
			t.Errorf("a damaged message has the id %q", got.TxnID)
		}
	}
	r.pop(1).want("")
}

func TestPopsStopFailingOnceASeekHasPassedTheDamage(t *testing.T) {
	r := brokenPartition(t)
	r.popReq(func(q *consume.PopRequest) { q.Partitions, q.AutoAck = 10, true })
	r.seek("", admin.SeekTarget{ToEnd: true})
	r.pop(1).want("")
}

func TestA14_WithRetryScopeMessageEveryMessageHasItsOwnBudget(t *testing.T) {
	for perMessage, want := range map[bool]int{false: 5, true: 0} {
		r := newRig(t)
		r.options(func(o *state.Options) { o.RetryPerMessage = perMessage })
		ids := series("m", 20)
		r.push(ids...)
		for i, id := range ids { // each fails once
			call := id + "=failed"
			if i > 0 && int(r.cursor(state.QueueMode)) < i-1 {
				call = ids[i-1] + "=completed " + call
			}
			r.pop(20).ack(call)
		}
		if got := r.page().Total; got != want {
			t.Errorf("per message %v: %d dead letters, want %d", perMessage, got, want)
		}
	}
}

func TestA16_DeadLettersExpireAlsoAfterARestart(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.pop(1).ack("a=dlq:old")
	r.pass(30 * state.Second)
	r.pop(1).ack("b=dlq:young")
	r.options(func(o *state.Options) { o.DeadLetterRetentionSeconds = 60 })
	for _, want := range []string{"b:young a:old", "b:young", ""} {
		r.must(r.b.Maintain())
		if got := r.deadLetters(); got != want {
			t.Fatalf("dead letters %q, want %q", got, want)
		}
		if r.pass(20 * state.Second); want == "b:young" {
			r.reopen()
		}
		r.pass(15 * state.Second)
	}
}

func TestA12_AConflatingGroupSkipsTheMessageThatItWasGiven(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	pop := func() *popped {
		return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Group, q.Conflation = "g", true })}
	}
	pop().want("c").ack("c=failed:bad")
	d, err := r.b.Inspect.Diagnose(r.Context(), state.DefaultTenant, "q", "g")
	if r.must(err); strings.Contains(d.Findings[0].Remedy, "before it") {
		t.Errorf("the remedy is %q", d.Findings[0].Remedy)
	}
	got, err := r.b.Admin.Skip(r.Context(), admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Partition: "p", Offset: d.Findings[0].Offset})
	if r.must(err); string(got.TxnID) != "c" {
		t.Errorf("it skipped %s", got.TxnID)
	}
	pop().want("")
}

func TestA14_FailuresOfDifferentMessagesAreNotDiagnosedAsMissingAcks(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.RetryPerMessage = true })
	r.push("a", "b", "c", "d", "e")
	for _, call := range []string{"a=failed", "a=completed b=failed", "b=completed c=failed", "c=completed d=failed"} {
		r.pop(5).ack(call)
	}
	d, err := r.b.Inspect.Diagnose(r.Context(), state.DefaultTenant, "q", "")
	if r.must(err); !d.Healthy || d.Findings[0].Cause != "message_failing" {
		t.Errorf("%+v", d.Findings)
	}
}
