//go:build linux

package crash

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/fusedisk"
)

const takenQueue = "taken"

// takeOverScript has every call of TestPowerCutWhileAGroupTakesOver, with the group, state and result of the jobs a and
// b after it.
var takeOverScript = []struct{ op, leaves string }{
	{"push", "__QUEUE_MODE__ waiting, __QUEUE_MODE__ waiting"},
	{"pop", "__QUEUE_MODE__ running, __QUEUE_MODE__ running"},
	{"ack", "__QUEUE_MODE__ completed1, __QUEUE_MODE__ failed"},
	{op: "checkpoint"},
	{"take over", "mailer completed1, mailer failed"},
	{op: "checkpoint"},
	{"retry", "mailer completed1, mailer waiting"},
}

func TestPowerCutWhileAGroupTakesOver(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { cutEverywhere(t, m, mode.sync, writerOf(i), takeOver) })
	}
}

func takeOver(s *session) {
	for i, step := range takeOverScript {
		if step.op == "checkpoint" {
			s.checkpoint()
		} else {
			s.do(call{Op: "takeOver", N: int64(i)})
		}
	}
	s.do(call{Op: "close"})
}

var takenScope = job.Scope{Tenant: state.DefaultTenant, Queue: takenQueue}

// takeOverStep carries out a step of takeOverScript.
func (r *rig) takeOverStep(ctx context.Context, i int64) (err error) {
	tenant := state.DefaultTenant
	switch takeOverScript[i].op {
	case "push":
		settings := []state.Setting{state.ParallelDelivery, {Name: "leaseTime", Int: 86400}}
		_, err = r.b.Admin.Configure(ctx, admin.Configure{Tenant: tenant, Queue: takenQueue, Settings: settings})
		if err == nil {
			items := pushItems([]item{{takenQueue, "", "a"}, {takenQueue, "", "b"}})
			_, err = r.b.Producer.Push(ctx, nil, tenant, nil, items)
		}
	case "pop":
		r.received, err = r.popTaken(ctx, "")
	case "ack":
		a := consume.AckItem{Lease: r.received.LeaseID.String(), DelayMS: -1}
		a.Partition = r.received.Messages[0].PartitionUUID.String()
		b := a
		a.TxnID, a.Signal, a.Result = []byte("a"), consume.Completed, []byte("1")
		b.TxnID, b.Signal = []byte("b"), consume.DLQ
		_, err = r.b.Consumer.Ack(ctx, tenant, "", []consume.AckItem{a, b})
	case "take over":
		_, err = r.popTaken(ctx, "mailer")
	case "retry":
		_, err = r.b.Jobs.Retry(ctx, takenScope, job.Ref{ID: []byte("b")}, nil)
	}
	return err
}

func (r *rig) popTaken(ctx context.Context, group string) (*consume.PopResult, error) {
	return r.b.Consumer.Pop(ctx,
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: takenQueue, Group: group, Mode: "all", AsWorker: true})
}

// checkTakeOver checks that one group has all of the jobs, and that the worker with a name still finds it (J12).
func (c *checker) checkTakeOver() {
	possible := possibleStates(c.certain, "takeOver", func(step int64) string { return takeOverScript[step].leaves })
	ctx, got := context.Background(), ""
	both := []job.Ref{{ID: []byte("a")}, {ID: []byte("b")}}
	jobs, err := c.r.b.Jobs.Get(ctx, job.Query{Scope: takenScope, Jobs: both})
	if slices.Equal(possible, []string{""}) || !c.must("look-up", err) {
		return
	}
	if a, b := jobs[0], jobs[1]; a.State != "" {
		got = fmt.Sprintf("%s %s%s, %s %s", a.Group, a.State, a.Result, b.Group, b.State)
	}
	if !slices.Contains(possible, got) {
		c.fail("the queue that a group takes over has %q, possible: %q", got, possible)
	}
	if jobs[1].State == job.Failed {
		again, err := c.r.popTaken(ctx, "mailer")
		if c.must("pop", err) && len(again.Messages) > 0 {
			c.fail("the first named group gets %d finished jobs", len(again.Messages))
		}
	}
}
