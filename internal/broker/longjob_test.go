package broker

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

// keepRunning renews a lease of a minute twice a minute.
func (p *popped) keepRunning(d int64) {
	p.r.Helper()
	for range d / (30 * state.Second) {
		p.r.pass(30 * state.Second)
		renewed, _ := p.renew(60)
		assert.Assert(p.r, renewed > 0)
	}
}

func TestALongJobIsNeitherBehindNorBlocked(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		held := r.popBy("w", 2)
		held.keepRunning(2 * state.Minute)
		r.wantGroupStatus("flowing")
		r.wantFindings("", "healthy:ok", "2 messages left")

		r.flushed()
		held.keepRunning(20 * state.Minute)
		r.wantGroupStatus("flowing")
		gauges := r.wantGauges("lag 2, leased 1, blocked 0, dead 0")
		assert.Equal(r, gauges.LongestWait, int64(0))
		assert.Assert(r, gauges.OldestAge > 21*state.Minute)
		f := r.wantFindings("", "job_running:notice", `leased to worker "w" for 22 minutes`)
		assert.Equal(r, f.Lease, held.LeaseID)
		assert.Assert(r, strings.Contains(f.Remedy, "set the queue's maxRunSeconds"), f.Remedy)
		assert.Assert(r, !strings.Contains(f.Remedy, "release"), f.Remedy)

		r.settings("q", "maxRunSeconds=7200")
		f = r.wantFindings("", "job_running:notice", "")
		assert.Assert(r, strings.Contains(f.Remedy, "once it has run for 2 hours"), f.Remedy)
	})
}

func TestALongJobDoesNotMakeOtherPartitionsLate(t *testing.T) {
	for _, flush := range []bool{false, true} {
		r := newRig(t)
		r.push("long")
		held := r.popBy("w", 1)
		held.keepRunning(10 * state.Minute)
		r.pushTo("q", "other", "a", "b")
		if flush {
			r.flushed()
		}
		held.keepRunning(30 * state.Second)
		r.wantGroupStatus("flowing")
		wait := r.wantGauges("lag 3, leased 1, blocked 0, dead 0").LongestWait
		assert.Assert(t, wait > 29*state.Second && wait < 31*state.Second, wait)
		held.keepRunning(state.Minute)
		r.wantGroupStatus("behind")
		r.wantFindings("", "workers_behind:problem job_running:notice", "2 messages in 1 partition are ready")
	}
}

func TestALongJobDoesNotHideALeaseThatHoldsUpMessages(t *testing.T) {
	r := newRig(t)
	forAnHour := func(q *consume.PopRequest) { q.LeaseSeconds = 3600 }
	r.push("long")
	r.popBy("alone", 1, forAnHour)
	r.pass(state.Minute)
	r.pushTo("q", "other", "a", "b")
	held := r.popBy("ahead", 1, forAnHour)
	r.pass(6 * state.Minute)
	r.wantGauges("lag 3, leased 2, blocked 1, dead 0")
	f := r.wantFindings("", "lease_held:problem job_running:notice", `"other" has been leased to worker "ahead"`)
	assert.Equal(t, f.Lease, held.LeaseID)
	assert.Equal(t, r.diagnose("").Findings[1].Worker.Worker, "alone")
	r.push("next")
	r.wantGauges("lag 4, leased 2, blocked 2, dead 0")
}

func TestALongBatchIsNoHotPartition(t *testing.T) {
	r := newRig(t)
	r.push(series("m", 200)...)
	r.popBy("w", 200).keepRunning(2 * state.Minute)
	r.wantFindings("", "healthy:ok", "200 messages left")
}

func TestARetryIsALongJobOnceItOutlastsTheLeaseTime(t *testing.T) {
	for want, prepare := range map[string]func(*rig){
		"message_failing:notice": func(r *rig) { r.pop(1).ack("a=failed") },
		"healthy:ok":             func(r *rig) { r.pop(1).ack("a=retry") },
	} {
		t.Run(want, func(t *testing.T) {
			r := newRig(t)
			r.settings("q", "leaseTime=60")
			r.push("a")
			prepare(r)
			prepare(r)
			r.popBy("w", 1, func(q *consume.PopRequest) { q.LeaseSeconds = 3600 })
			r.wantGroupStatus("blocked")
			r.pass(2 * state.Minute)
			r.wantGroupStatus("flowing")
			r.wantFindings("", want, "")
		})
	}
}
