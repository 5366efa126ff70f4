package broker

import (
	"fmt"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/job"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// populateEnds stores what format 7 records of jobs, in a job queue whose first named group has taken over.
func (r *rig) populateEnds(queue string) {
	r.settings(queue, "delivery=parallel", "leaseTime=80000", "resultRetentionSeconds=999999", "retryLimit=1")
	r.must(r.reportFailuresTo(queue, queue+"-failures"))
	pop := func(group string, n int) *popped {
		return &popped{r, r.popReq(asWorker(group, n), func(q *consume.PopRequest) { q.Queue = queue })}
	}
	r.pushTo(queue, "", "plain", "retried", "after", "running")
	held := pop("", 4)
	logged := job.Report{
		Scope: job.Scope{Tenant: state.DefaultTenant,
			Queue: queue}, Ref: refOf("retried"), Lease: held.LeaseID.String(),
	}
	_, _, err := r.b.Jobs.Log(r.Context(), logged, []string{"a line"})
	r.must(err)
	held.ack("plain=completed retried=failed:busy after=completed")
	pop("named", 1).ack("retried=failed:broken")
	r.pushItems([]produce.PushItem{{Queue: queue, TxnID: []byte("running"), Payload: []byte("2"), Replace: true}})

	r.pushTo(queue+"-ordered", "", "a", "b")
	(&popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Batch = queue+"-ordered", 1 })}).ack("a=completed")
}

func TestTheEndsInTheSampleOfFormat7AreStillRead(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"killed.tar.gz", "closed.tar.gz"} {
		r := formatRig(t, unpack(t, filepath.Join(formats, "7", name)))
		for _, stage := range []string{"base", "delta", "log"} {
			r.wantOutcomes("followed-" + stage)
			read := func(queue, id string) (text string) {
				scope := job.Scope{Tenant: state.DefaultTenant, Queue: queue}
				jobs, err := r.b.Jobs.Get(t.Context(),
					job.Query{Scope: scope, Jobs: []job.Ref{refOf(id)}, History: true})
				r.must(err)
				for _, a := range jobs[0].History {
					text += fmt.Sprintf(" %s:%s:%d", a.Outcome, a.Error, len(a.Log))
				}
				return fmt.Sprint(jobs[0].Group, " ", jobs[0].State, text)
			}
			queue := "ends-" + stage
			assert.Equal(t, read(queue, "after"), "named completed completed::0")
			assert.Equal(t, read(queue, "retried"), "named failed failed:busy:1 failed:broken:0")
			assert.Equal(t, read(queue, "running"), "named running running::0")
			assert.Equal(t, read(queue+"-ordered", "a"), state.QueueMode+" completed")
			assert.Equal(t, r.b.Engine.State.Queue(state.DefaultTenant, queue).Options.OnFailure, queue+"-failures")
		}
	}
}

func TestTheTimersInTheSampleOfFormat6GetTheirHashes(t *testing.T) {
	t.Parallel()
	r := formatRig(t, unpack(t, filepath.Join(formats, "6", "closed.tar.gz")))
	key := state.QueueKey{Tenant: state.DefaultTenant, Name: "followed-log"}
	assert.Assert(t, r.b.Timers.HasUnhashed(key))
	r.must(r.b.Timers.AddHashes())
	assert.Assert(t, !r.b.Timers.HasUnhashed(key))
	r.wantOutcomes(key.Name)
	again := produce.PushItem{Queue: key.Name, TxnID: []byte("timer"), Payload: []byte("2")}
	inAnHour(&again)
	r.wantStatuses("duplicate", again)
}
