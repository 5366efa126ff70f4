package broker

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// checkAgreement compares a diagnosis with the backlog report, which has its status from a measurement.
func (r *rig) checkAgreement(d *inspect.Diagnosis) {
	r.Helper()
	assert.Assert(r, d.Healthy || d.Status.NeedsAttention(), "%v beside %+v", d.Status, d.Findings)
	for _, f := range d.Findings {
		assert.Assert(r, f.Cause != inspect.CauseHealthy || !d.Status.NeedsAttention(), d.Status)
	}
	for _, g := range r.backlog(inspect.BacklogQuery{Queue: &d.Queue}).Queues[0].Groups {
		if g.Group == d.Group {
			assert.Equal(r, g.Status, d.Status)
		}
	}
}

// wantAttention checks that the totals and the metrics report the one queue, and with which status.
func (r *rig) wantAttention(status string) {
	r.Helper()
	r.wantGroupStatus(status)
	assert.Equal(r, r.backlog(inspect.BacklogQuery{}).NeedAttention, 1)
	troubled := r.b.Inspect.Troubled()
	assert.Equal(r, len(troubled), 1)
	assert.Equal(r, troubled[0].Status.String(), status)
}

func TestAQueueThatRefusesPushesIsFull(t *testing.T) {
	r := newRig(t)
	r.settings("q", "maxMessages=2")
	r.push("a", "b")
	r.wantAttention("full")
	held := r.pop(2)
	r.wantAttention("full")
	r.wantFindings("", "queue_full:problem", "")
	r.settings("q", "overflow=dropOldest")
	r.wantGroupStatus("flowing")
	held.ack("a=completed b=completed")
	assert.Equal(t, len(r.b.Inspect.Troubled()), 0)
}

func TestAGroupThatHasSkippedItsBacklogNeedsAttentionUntilItGetsAMessage(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.later(state.Second)
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "late", "new" })
	r.wantAttention("started_late")
	r.wantFindings("late", "started_late:problem", "")
	r.push("b")
	r.wantGroupStatus("flowing")
}

func TestALeaseOfAnHourIsStalledUnlessTheQueueAllowsThat(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.popBy("w", 2, func(q *consume.PopRequest) { q.LeaseSeconds = 3 * 3600 })
		r.later(59 * state.Minute)
		r.wantFindings("", "job_running:notice", "")
		r.wantGroupStatus("flowing")
		r.later(2 * state.Minute)
		r.wantAttention("stalled")
		r.wantFindings("", "job_running:problem", "61 minutes")
		r.settings("q", "maxRunSeconds=7200")
		r.wantFindings("", "job_running:notice", "")
		r.wantGroupStatus("flowing")
	})
}

func TestAPausedKeyNeedsAttentionOnlyIfNothingElseMoves(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{})
	r.register()
	r.pauseKey("a", 3600)
	r.pushKey("a", 2)
	r.wantAttention("paused")
	r.wantFindings("", "key_paused:problem", "")
	r.pushKey("b", 1)
	r.wantFindings("", "key_paused:notice", "")
	r.pop(1).ack("b=completed")
	r.later(state.Second)
	r.wantFindings("", "key_paused:notice", "")
	r.wantGroupStatus("flowing")
	r.later(3 * state.Minute)
	r.wantAttention("paused")
}

func TestTheDiagnosisExplainsAGroupThatIsBehindWhileItsWorkerIsBusy(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.later(2 * state.Minute)
	r.pop(1)
	r.wantAttention("behind")
	r.wantFindings("", "workers_behind:notice", "2 minutes")
}

func TestADelayedPartitionIsNotLateBeforeItsDelayHasEnded(t *testing.T) {
	r := newRig(t)
	r.settings("q", "delayedProcessing=600")
	r.push(series("m", 200)...)
	r.pass(601 * state.Second)
	r.pop(1)
	r.wantFindings("", "hot_partition:notice", "")
}

func TestASummaryQuotesOnlyTheFirstLineOfAnError(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		const stack = "boom\r\n\tpay.js:3"
		held := r.pop(1)
		items := ackCallOf(r.T, held.Messages[0].PartitionUUID, held.LeaseID.String(), "a=failed")
		items[0].Error = stack
		r.ackItems(held.Group, items)
		f := r.diagnose("").Findings[0]
		assert.Assert(r, strings.Contains(f.Summary, `"boom …"`), f.Summary)
		assert.Equal(r, f.Error, stack)
	})
}

func TestAQueueThatNobodyReadsNeedsAttention(t *testing.T) {
	r := newRig(t)
	r.push("a")
	assert.Equal(t, r.backlog(inspect.BacklogQuery{}).NeedAttention, 1)
	assert.Equal(t, r.b.Inspect.Troubled()[0].Status, inspect.StatusNoGroup)
}

func TestTheProblemNamesTheLeaseThatHangsBesideAYoungerJob(t *testing.T) {
	r := newPoolRig(t)
	forHours := func(q *consume.PopRequest) { q.LeaseSeconds = 3 * 3600 }
	r.pushTo("q", "ordered", "a")
	r.popBy("hanging", 1, forHours).want("a")
	r.later(55 * state.Minute)
	r.pushJob("b", namedJob("mail"))
	r.popBy("busy", 1, forHours).want("b")
	r.later(10 * state.Minute)
	f := r.wantFindings("", "job_running:problem", "65 minutes")
	assert.Equal(t, f.Worker.Worker, "hanging")
}

func TestTheRemedyForAReceiveThatHangsDoesNotSayThatAllIsWell(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.receive(2, 3*3600)
		r.later(61 * state.Minute)
		f := r.wantFindings("", "job_running:problem", "")
		assert.Assert(r, strings.HasPrefix(f.Remedy, "Check whether the job hangs."), f.Remedy)
		assert.Assert(r, strings.Contains(f.Remedy, "visibility timeout"), f.Remedy)
	})
}
