//go:build linux

package crash

import (
	"cmp"
	"context"
	"slices"
	"testing"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/fusedisk"
)

const (
	runsQueue     = "runs"
	childrenQueue = "children"
)

// runsScript has every call of TestPowerCutWhileJobsTakeSteps. A call is about the job a or b of runsQueue, or about
// the child k that was popped last. The other columns say what has changed once the background work is done: the state
// of a or b, the entries that its journal gains or after "=" has, and the states of the unfinished children.
var runsScript = []struct{ op, of, state, entries, children string }{
	{"configure", "a", "", "", ""},
	{"configure", "k", "", "", ""},
	{"push", "a", "waiting", "", ""},
	{"event", "a", "", "event:1", ""},
	{"pop", "a", "running", "", ""},
	{"step", "a", "", "step=1", ""},
	{op: "checkpoint"},
	{"repeat", "a", "", "", ""},
	{"received", "a", "", "received:1", ""},
	{"sleep", "a", "", "sleep", ""},
	{"suspend", "a", "suspended", "", ""},
	{op: "checkpoint"},
	{"retry", "a", "waiting", "", ""},
	{"pop", "a", "running", "", ""},
	{"wait", "a", "", "wait", ""},
	{"await event", "a", "suspended", "", ""},
	{"event", "a", "waiting", "event:2", ""},
	{"pop", "a", "running", "", ""},
	{"children", "a", "", "children:1", "waiting waiting waiting"},
	{"await children", "a", "suspended", "", ""},
	{"pop", "k", "", "", "waiting waiting running"},
	{"step", "k", "", "", ""},
	{"complete", "k", "", "child:1=completed7", "waiting waiting"},
	{op: "checkpoint"},
	{"pop", "k", "", "", "waiting running"},
	{"give-up", "k", "", "child:2=failed", "waiting"},
	{"purge", "k", "waiting", "child:3=skipped", "none"},
	{"pop", "a", "running", "", ""},
	{"suspend", "a", "suspended", "", ""},
	{"retry from", "a", "waiting", "= event:1 step=1 received:1 event:2", ""},
	{"pop", "a", "running", "", ""},
	{op: "checkpoint"},
	{"restart", "a", "waiting", "= event:2", ""},
	{"pop", "a", "running", "", ""},
	{"give-up", "a", "failed", "", ""},
	{"event", "a", "", "event:3", ""},
	{"retry", "a", "waiting", "", ""},
	{"pop", "a", "running", "", ""},
	{"step", "a", "", "step=1", ""},
	{"complete", "a", "completed", "", ""},
	{"push", "b", "waiting", "", ""},
	{"pop", "b", "running", "", ""},
	{"children", "b", "", "children:1", "waiting waiting waiting"},
	{"await children", "b", "suspended", "", ""},
	{"pop", "k", "", "", "waiting waiting running"},
	{"children", "k", "", "", "waiting waiting waiting waiting waiting running"},
	{"await children", "k", "", "", "waiting waiting waiting waiting waiting suspended"},
	{op: "checkpoint"},
	{"cancel", "b", "cancelled", "child:1=cancelled child:2=cancelled child:3=cancelled", "none"},
	{op: "checkpoint"},
}

func TestPowerCutWhileJobsTakeSteps(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { cutEverywhere(t, m, mode.sync, writerOf(i), takeSteps) })
	}
}

func takeSteps(s *session) {
	for i, step := range runsScript {
		if step.op == "checkpoint" {
			s.checkpoint()
		} else {
			s.do(call{Op: "runs", N: int64(i)})
		}
	}
	s.do(call{Op: "close"})
}

func runScope(queue string) job.Scope { return job.Scope{Tenant: state.DefaultTenant, Queue: queue} }

// runsStep carries out a step of runsScript, and the background work that follows from it.
func (r *rig) runsStep(ctx context.Context, i int64) (err error) {
	step, tenant := runsScript[i], state.DefaultTenant
	scope, ref := runScope(runsQueue), job.Ref{ID: []byte(step.of)}
	if step.of == "k" {
		scope.Queue = childrenQueue
	}
	switch step.op {
	case "configure":
		settings := []state.Setting{state.ParallelDelivery}
		_, err = r.b.Admin.Configure(ctx, admin.Configure{Tenant: tenant, Queue: scope.Queue, Settings: settings})
	case "push":
		_, err = r.b.Producer.Push(ctx, nil, tenant, nil, pushItems([]item{{scope.Queue, "", step.of}}))
	case "pop":
		r.received, err = r.popRuns(ctx, scope.Queue, 1)
	case "event":
		_, err = r.b.Jobs.Send(ctx, scope, ref, job.Event{Name: "paid"})
	case "retry":
		_, err = r.b.Jobs.Retry(ctx, scope, ref, nil)
	case "retry from":
		_, err = r.b.Jobs.RetryFrom(ctx, scope, ref, "sleep", nil)
	case "cancel":
		_, err = r.b.Jobs.Cancel(ctx, scope, ref)
	case "purge":
		_, err = r.b.Admin.Purge(ctx, admin.PurgeRequest{Tenant: tenant, Queue: scope.Queue})
	default:
		err = r.workOnRun(ctx, scope, step.op)
	}
	return cmp.Or(err, r.settleRuns(ctx))
}

func (r *rig) popRuns(ctx context.Context, queue string, batch int) (*consume.PopResult, error) {
	return r.b.Consumer.Pop(ctx,
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: queue, Batch: batch, LeaseSeconds: distant})
}

// workOnRun makes a call of the worker that holds the job of the last pop.
func (r *rig) workOnRun(ctx context.Context, scope job.Scope, op string) error {
	id := r.received.Messages[0].TxnID
	held := job.Report{Scope: scope, Ref: job.Ref{ID: id}, Lease: r.received.LeaseID.String()}
	page, err := r.b.Jobs.Journal(ctx, job.JournalQuery{Report: held})
	if err != nil {
		return err
	}
	step := job.Step{Entry: journal.Entry{Name: op}, Sequence: page.Run.Written + 1}
	switch op {
	case "step":
		step.Kind, step.Value = journal.Step, "1"
	case "repeat":
		step.Kind, step.Value, step.Sequence = journal.Step, "2", page.Run.Written
	case "sleep":
		step.Kind, step.DelayMS = journal.Sleep, new(int64(distant*1000))
	case "wait":
		step.Kind, step.Event = journal.Wait, "paid"
	case "received":
		step.Kind, step.Number = journal.Received, page.Run.Events
	case "children":
		step.Kind = journal.Children
		step.Children = slices.Repeat([]produce.PushItem{{Queue: childrenQueue, Payload: []byte("1")}}, 3)
	case "suspend":
		_, err = r.b.Jobs.Suspend(ctx, held, job.Suspension{})
	case "await event":
		_, err = r.b.Jobs.Suspend(ctx, held, job.Suspension{Events: &page.Run.Events})
	case "await children":
		_, err = r.b.Jobs.Suspend(ctx, held, job.Suspension{ChildrenEnded: &page.Run.Children})
	case "restart":
		_, err = r.b.Jobs.Restart(ctx, held, []byte("2"))
	case "give-up":
		_, err = r.b.Consumer.Ack(ctx, scope.Tenant, "", r.jobAcks(string(id), consume.DLQ, -1))
	case "complete":
		items := r.jobAcks(string(id), consume.Completed, -1)
		items[0].Result = []byte("7")
		_, err = r.b.Consumer.Ack(ctx, scope.Tenant, "", items)
	}
	if step.Kind != 0 {
		_, err = r.b.Jobs.Record(ctx, held, &step)
	}
	return err
}

// settleRuns reports the children that have ended, passes cancels down, and pushes the jobs that have woken.
func (r *rig) settleRuns(ctx context.Context) error {
	r.b.Jobs.EndRuns(engine.Request)
	return cmp.Or(r.b.Timers.Fire(), r.b.Engine.AwaitAll(ctx))
}
