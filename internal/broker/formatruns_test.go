package broker

import (
	"fmt"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// holdNext is take without background work, which would move what populate has stored.
func (r *rig) holdNext(queue string) *stepWorker {
	r.Helper()
	p := &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Batch = queue, 1 })}
	assert.Assert(r, len(p.Messages) == 1, "queue %s has no job", queue)
	scope := job.Scope{Tenant: state.DefaultTenant, Queue: queue}
	return &stepWorker{p, job.Report{Scope: scope, Ref: job.Ref{ID: p.Messages[0].TxnID}, Lease: p.LeaseID.String()}}
}

// populateRuns stores the run of a finished job, and a suspended parent whose encrypted journal has every kind of
// entry. One of its two children has ended.
func (r *rig) populateRuns(queue string) {
	r.settings(queue, "delivery=parallel", "resultRetentionSeconds=999999", "encryptionEnabled=true")
	r.pushTo(queue, "", "finished", "parent")
	r.holdNext(queue).step("only", "1").end("completed", "")
	w := r.holdNext(queue).step("one", `"first"`)
	_, err := r.b.Jobs.Send(r.Context(), w.held.Scope, w.held.Ref, job.Event{Name: "paid", ID: "p", Value: []byte("2")})
	r.must(err)
	for _, step := range []job.Step{
		{Entry: journal.Entry{Kind: journal.Sleep, Name: "nap"}, DelayMS: new(int64(0))},
		{Entry: journal.Entry{Kind: journal.Wait, Name: "payment", Event: "paid"}},
		{Entry: journal.Entry{Kind: journal.Received, Name: "payment", Number: 1}},
	} {
		r.must(w.tryRecord(step))
	}
	w.awaitChildren(kid(queue), kid(queue))
	r.holdNext(queue).end("completed", "3")
	r.b.Jobs.EndRuns(engine.Request)
}

func runsInventory(s *state.State) (lines []string) {
	for run := range s.Runs.Frozen().From(state.Key{}) {
		j, p := run.Journal, run.Parent
		t, _ := s.Timers.Get(run.TimerKey())
		lines = append(lines, fmt.Sprintf("run %q/%v of %q/%q at %d/%d group %d scheduled %v wakes %v confidential %v"+
			" journal %d/%d: %d entries %d steps %d children %d+%d bytes written %d events %d children %d ended %d"+
			" awaits %d %d parent %q/%v number %d depth %d",
			run.Queue, run.ID, run.Home, run.TxnID, run.At.Partition, run.At.Offset, run.Group, run.Scheduled, t.Wakes,
			run.Confidential, j.Last.Partition, j.Last.Offset, j.Length, j.Steps, j.Children, j.Bytes, j.ChildBytes,
			run.Written, run.Events, run.Children, run.ChildrenEnded, run.WakeEvents, run.WakeEnded,
			p.Queue, p.ID, p.Number, p.Depth))
	}
	return lines
}

func TestTheRunsInTheSampleOfFormat7GoOn(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"killed.tar.gz", "closed.tar.gz"} {
		r := formatRig(t, unpack(t, filepath.Join(formats, "7", name)))
		r.maintenance(false)
		r.switchTo(state.Switches{})
		for _, queue := range []string{"runs-base", "runs-delta", "runs-log"} {
			read := func(id string) (text string) {
				scope := job.Scope{Tenant: state.DefaultTenant, Queue: queue}
				for _, x := range r.entries(job.Report{Scope: scope, Ref: refOf(id)}) {
					text += fmt.Sprintf("%s:%s%s:%d=%s ", journal.KindNames[x.Kind], x.Name, x.State, x.Number, x.Value)
				}
				return text
			}
			assert.Equal(t, read("finished"), "step:only:0=1 ")
			last := r.take(queue)
			r.idle(queue)
			last.end("completed", "4")
			assert.Equal(t, string(r.take(queue).want("parent").Messages[0].Payload), `"parent"`)
			assert.Equal(t, read("parent"), `step:one:0="first" event:paid:1=2 sleep:nap:0= wait:payment:0= `+
				"received:payment:1= children:kids:1= child:completed:1=3 child:completed:2=4 ")
		}
	}
}
