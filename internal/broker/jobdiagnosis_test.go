package broker

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/test/shortcut"
)

func TestP7_AJobInBackOffBlocksNothing(t *testing.T) {
	r, held := rigInBackOff(t)
	assert.Equal(t, r.wantGauges("lag 3, leased 1, blocked 0, dead 0").Jobs,
		delivery.JobCounts{Ready: 1, Running: 1, Delayed: 1, Failing: 1})
	held.ack("c=failed~3600000:bang")
	r.pop(1).ack("e=retry~3600000")
	r.pass(20 * state.Minute)
	r.reopen()
	assert.Equal(t, r.wantGauges("lag 3, leased 0, blocked 0, dead 0").LongestWait, int64(0))
	assert.Equal(t, r.wantStandings(inspect.GroupPartitionsQuery{}, "Default:3:retry_delay")[0].Failure.Text, "boom")

	r.pushTo("q", "", series("new", 200)...)
	r.pop(1)
	r.wantGroupStatus("flowing")
	r.wantWorkable(200)
	r.wantFindings("", "jobs_failing:notice jobs_delayed:notice",
		`last error was "boom". Its next attempt is in 40 minutes. Others have failed with "bang".`)
	groups, err := shortcut.ConsumerGroups(r.Context(), r.b.Query, state.DefaultTenant)
	r.must(err)
	assert.Equal(t, groups[0].State, inspect.GroupStable)

	r.flushed()
	r.pass(6 * state.Minute)
	r.wantGroupStatus("behind")
	r.wantFindings("", "workers_behind:problem jobs_failing:notice job_running:notice jobs_delayed:notice",
		"199 jobs are ready, and the oldest was pushed 6 minutes ago")
	r.pass(6 * state.Minute)
	r.wantGroupStatus("no_worker")
}

func TestP7_TheDiagnosisExplainsWhatHoldsJobs(t *testing.T) {
	t.Parallel()
	for want, prepare := range map[string]func(*rig){
		"healthy:ok":                 func(r *rig) { r.pop(5) },
		"too_many_open_jobs:problem": func(r *rig) { r.pop(1000) },
		"delayed:notice":             func(r *rig) { r.settings("q", "delayedProcessing=60"); r.flushed(); r.pop(1) },
		"concurrency_limited:notice": func(r *rig) {
			r.setFlow(state.FlowPolicy{PerKey: state.KeyLimits{Concurrency: 7}})
			r.pop(5)
			r.wantWorkable(7)
			r.pop(5)
			r.wantWorkable(7)
		},
		"leases_expiring:problem job_unacked:notice isolated:notice": func(r *rig) {
			r.settings("q", "maxDeliveries=9", "leaseTime=3000")
			r.popReq(func(q *consume.PopRequest) { q.AutoAck, q.Batch = true, 1000 })
			for range 3 {
				r.pass(state.Hour)
				r.popBy("w", 10)
			}
			r.pass(state.Hour)
			r.popBy("w", 1)
		},
	} {
		t.Run(want, func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) { c.OpenJobsBytes = 1 })
			r.settings("q", "delivery=parallel")
			r.pushTo("q", "", series("j", 1002)...)
			prepare(r)
			r.wantFindings("", want, "")
		})
	}
}

func TestP11_TheDiagnosisAdvisesTheSwitchWhereMessagesWaitInLine(t *testing.T) {
	t.Parallel()
	for partition, want := range map[string]bool{"Default": true, "~7": true, "p": false} {
		r := newRig(t)
		r.pushTo("q", partition, "a")
		r.pop(1).ack("a=failed~3600000")
		assert.Assert(t, !r.diagnose("").Findings[0].AdvisesParallel)
		r.pushTo("q", partition, "b")
		f := r.diagnose("").Findings[0]
		assert.Equal(t, f.AdvisesParallel, want)
		assert.Equal(t, strings.Contains(f.Remedy, "delivery=parallel"), want)
	}
}

func TestP5_EachLeaseOnJobsIsListed(t *testing.T) {
	r, first := rigInBackOff(t)
	r.pushTo("q", "", "f")
	query := inspect.WorkQuery{Tenant: state.DefaultTenant, Limit: 1}
	for i, held := range []*popped{first, r.popBy("w", 2)} {
		rows, next, err := r.b.Inspect.Leases(r.Context(), query)
		r.must(err)
		assert.Equal(t, rows[0].ID, held.LeaseID)
		assert.Equal(t, rows[0].Messages, int64(i+1))
		query.After = next
	}
	r.wantWorkers(inspect.WorkQuery{}, "q/w@"+workerHost.String()+":0:3:0")
}

func TestP5_AHandleWorksInPlaceOfThePartitionID(t *testing.T) {
	r, held := rigInBackOff(t)
	job := held.Messages[2]
	ids := []string{job.JobHandle.String(), job.PartitionUUID.String()}
	for _, id := range ids {
		r.trace(id, "c", "1")
	}
	for _, id := range ids {
		traces := r.tracesOf(id, "c")
		assert.Equal(t, len(traces), 2)
		assert.Equal(t, traces[0].Worker, held.LeaseID.String())
		d, err := r.b.Query.MessageByAddress(r.Context(), state.DefaultTenant, id, job.TxnID, queend.NoOffset)
		r.must(err)
		assert.Assert(t, d.Status == inspect.StatusProcessing && d.Groups[0].LeaseExpires != nil)
	}
}

func TestP9_TheErrorsOfJobsAreEncryptedAndCheckedForTheirKey(t *testing.T) {
	r, _ := rigInBackOff(t, "encryptionEnabled=true")
	assert.Equal(t, r.diagnose("").Findings[0].Error, "boom")
	r.checkpointed(true)
	dump := r.dumpAll()
	assert.Assert(t, strings.Contains(dump, "{failures 1}") && !strings.Contains(dump, "boom"))
	assert.Equal(t, int(r.checkKeys(0).ByKey[0].Count), 5+2) // the error is in the history too
}

func TestP9_ARemovedJobDoesNotCountAsFailing(t *testing.T) {
	r, held := rigInBackOff(t, "maxMessages=5", "overflow=dropOldest")
	r.pushTo("q", "", "f", "g", "h", "i")
	held.ack("c=failed")
	assert.Equal(t, r.diagnose("").Jobs, delivery.JobCounts{Ready: 5})
}
