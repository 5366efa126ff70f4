package broker

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

func TestP3_TheDiagnosisNamesDamagedJobsAndCountsTheOthersAsReady(t *testing.T) {
	r := newParallelRig(t, series("old", 30), "dedupWindowSeconds=0")
	r.damageFirstRun(t)
	r.pushTo("q", "", "a", "b", "c")
	r.pop(1).want("a")
	r.wantWorkable(3)
	r.pop(2).want("b c")
	for range 2 {
		r.wantFindings("", "damaged:problem", "hold up no other job")
		f := r.diagnose("").Findings[0]
		assert.Assert(t, !strings.Contains(f.Remedy, "seek"), f.Remedy)
		skip := admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: *f.Partition, Offset: f.Offset}
		skipped, err := r.b.Admin.Skip(t.Context(), skip)
		r.must(err)
		assert.Assert(t, skipped.TxnID == nil)
	}
}

func TestP7_TheDiagnosisBlamesNoJobDuringTheIsolation(t *testing.T) {
	r := newParallelRig(t, series("j", 2), "maxDeliveries=9")
	for range 4 {
		r.pass(state.Hour)
		r.pop(9)
	}
	said := ""
	for _, f := range r.diagnose("").Findings {
		said += f.Summary + f.Remedy
		assert.Assert(t, f.Cause != "job_unacked" || f.Offset == nil)
	}
	assert.Assert(t, strings.Contains(said, "is isolating") && !strings.Contains(said, "skip"), said)
}

func (r *rig) depthOfGroup(group string) *inspect.Depth {
	d, err := r.b.Query.ScanDepth(r.Context(), state.DefaultTenant, "q", &group, store.Page{},
		func(*inspect.Depth) error {
			return nil
		})
	r.must(err)
	return d
}

func TestP11_MessagesBehindOpenJobsAreNotReady(t *testing.T) {
	r := newParallelRig(t, series("j", 8))
	held := r.pop(2)
	r.settings("q", "delivery=ordered")
	assert.Equal(t, r.diagnose("").Jobs, delivery.JobCounts{Running: 2, Delayed: 6})
	r.wantFindings("", "behind_open_jobs:notice", "6 messages wait")
	assert.Equal(t, r.depthOfGroup(state.QueueMode).PartitionsReady, 0)
	held.settleJobs("completed")
	assert.Equal(t, r.depthOfGroup(state.QueueMode).Ready, int64(6))
}

func TestP9_AConflatingGroupCountsAndSkipsSingleJobs(t *testing.T) {
	r := newParallelRig(t, series("j", 3))
	r.pushTo("q", "p", "a", "b")
	r.popReq(func(q *consume.PopRequest) {
		q.Group, q.Mode, q.Pinned, q.Partition, q.Conflation = "g", "all", true, "p", true
	})
	d := r.depthOfGroup("g")
	assert.Equal(t, [2]int64{d.EffectivePending, d.EffectiveReady}, [2]int64{4, 3})
	skip := admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Partition: "Default"}
	skipped, err := r.b.Admin.Skip(t.Context(), skip)
	r.must(err)
	assert.Equal(t, skipped.Offset, queend.Offset(0))
}
