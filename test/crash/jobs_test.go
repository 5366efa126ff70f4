//go:build linux

package crash

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/fusedisk"
	"queend/test/shortcut"
)

const jobsQueue = "jobs"

// jobsState is what an image holds of that queue. A job is a letter, followed by its number of deliveries and by a "!"
// for each failure.
type jobsState struct {
	parallel bool
	ready    string
	later    string // behind a lease or a retry delay that outlasts the test
	dead     string
}

// jobsScript has every call of TestPowerCutWhileJobsAreOpen, with the state that it leaves. n is a lease or a delay in
// seconds. A pop must get exactly its jobs.
var jobsScript = []struct {
	op, jobs string
	n        int64
	leaves   jobsState
}{
	{"ordered", "", 0, jobsState{}},
	{"push", "abcdef", 0, jobsState{false, "a0 b0 c0 d0 e0 f0", "", ""}},
	{"pop", "a", 30, jobsState{false, "a1 b0 c0 d0 e0 f0", "", ""}},
	{"fail", "a", 0, jobsState{false, "a1! b0 c0 d0 e0 f0", "", ""}},
	{"pop", "a", distant, jobsState{false, "b0 c0 d0 e0 f0", "a2!", ""}},
	{"parallel", "", 0, jobsState{true, "b0 c0 d0 e0 f0", "a2!", ""}},
	{"pop", "bcde", 30, jobsState{true, "b1 c1 d1 e1 f0", "a2!", ""}},
	{"complete", "c", 0, jobsState{true, "b1 d1 e1 f0", "a2!", ""}},
	{op: "checkpoint"},
	{"fail", "d", distant, jobsState{true, "b1 e1 f0", "a2! d1!", ""}},
	{"extend", "", distant, jobsState{true, "f0", "a2! b1 d1! e1", ""}},
	{op: "checkpoint"},
	{"release", "", 0, jobsState{true, "b1 e1 f0", "a2! d1!", ""}},
	{"pop", "bef", 30, jobsState{true, "b2 e2 f1", "a2! d1!", ""}},
	{"forward", "e", 0, jobsState{true, "E0 b2 f1", "a2! d1!", ""}},
	{"give-up", "f", 0, jobsState{true, "E0 b2", "a2! d1!", "f"}},
	{op: "checkpoint"},
	{"seek", "", 0, jobsState{true, "E0 a0 b0 c0 d0 e0 f0", "", "f"}},
	{"pop", "ab", distant, jobsState{true, "E0 c0 d0 e0 f0", "a1 b1", "f"}},
	{"ordered", "", 0, jobsState{false, "E0 c0 d0 e0 f0", "a1 b1", "f"}},
	{"complete", "b", 0, jobsState{false, "E0 c0 d0 e0 f0", "a1", "f"}},
	{"purge", "", 0, jobsState{false, "", "", "f"}},
}

func TestPowerCutWhileJobsAreOpen(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { cutEverywhere(t, m, mode.sync, writerOf(i), useJobs) })
	}
}

func useJobs(s *session) {
	s.do(call{Op: "drain"})
	for i, step := range jobsScript {
		if step.op == "checkpoint" {
			s.checkpoint()
		} else {
			s.do(call{Op: "jobs", N: int64(i)})
		}
	}
	s.do(call{Op: "close"})
}

// jobsStep carries out a step of jobsScript.
func (r *rig) jobsStep(ctx context.Context, i int64) (err error) {
	tenant := state.DefaultTenant
	switch step := jobsScript[i]; step.op {
	case "ordered", "parallel":
		err = r.setDelivery(ctx, step.op)
	case "push":
		_, err = r.b.Producer.Push(ctx, nil, tenant, nil, jobItems(step.jobs))
	case "pop":
		var got string
		got, err = r.popJobs(ctx, len(step.jobs), step.n)
		if err == nil && got != step.jobs {
			err = fmt.Errorf("the pop has %q, want %q", got, step.jobs)
		}
	case "extend":
		_, _, err = shortcut.Extend(ctx, r.b.Consumer, tenant, r.received.LeaseID.String(), step.n)
	case "release":
		_, err = r.b.Consumer.Release(ctx, tenant, r.received.LeaseID.String())
	case "complete":
		_, err = r.b.Consumer.Ack(ctx, tenant, "", r.jobAcks(step.jobs, consume.Completed, -1))
	case "fail":
		_, err = r.b.Consumer.Ack(ctx, tenant, "", r.jobAcks(step.jobs, consume.Failed, 1000*step.n))
	case "give-up":
		_, err = r.b.Consumer.Ack(ctx, tenant, "", r.jobAcks(step.jobs, consume.DLQ, -1))
	case "forward":
		ack, push := r.jobAcks(step.jobs, consume.Completed, -1), jobItems(strings.ToUpper(step.jobs))
		_, err = r.b.Consumer.Transaction(ctx, tenant, nil, []consume.TxnOp{{Ack: &ack[0]}, {Push: &push[0]}}, nil,
			consume.Riders{})
	case "seek":
		_, err = shortcut.SeekQueue(ctx, r.b.Admin, tenant, "", jobsQueue, admin.SeekTarget{At: 1})
	case "purge":
		_, err = r.b.Admin.Purge(ctx, admin.PurgeRequest{Tenant: tenant, Queue: jobsQueue})
	}
	return err
}

func (r *rig) setDelivery(ctx context.Context, delivery string) error {
	settings := []state.Setting{{Name: "delivery", Text: delivery}}
	_, err := r.b.Admin.Configure(ctx,
		admin.Configure{Tenant: state.DefaultTenant, Queue: jobsQueue, Settings: settings})
	return err
}

func jobItems(letters string) []produce.PushItem {
	var items []item
	for _, letter := range letters {
		items = append(items, item{jobsQueue, "", string(letter)})
	}
	return pushItems(items)
}

func (r *rig) popJobs(ctx context.Context, batch int, seconds int64) (letters string, err error) {
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: jobsQueue, Batch: batch, LeaseSeconds: seconds}
	if r.received, err = r.b.Consumer.Pop(ctx, req); err != nil {
		return "", err
	}
	for _, m := range r.received.Messages {
		letters += string(m.TxnID)
	}
	return letters, nil
}

// jobAcks returns the items for some jobs of the last pop.
func (r *rig) jobAcks(letters string, signal consume.Signal, delayMS int64) (items []consume.AckItem) {
	for _, m := range r.received.Messages {
		if strings.Contains(letters, string(m.TxnID)) {
			item := consume.AckItem{TxnID: m.TxnID, Signal: signal, DelayMS: delayMS}
			item.Partition, item.Lease = m.PartitionUUID.String(), r.received.LeaseID.String()
			items = append(items, item)
		}
	}
	return items
}

// checkJobs checks that each step is whole or absent (P2, P11). It comes last, because it moves the clock far ahead.
func (c *checker) checkJobs() {
	var got jobsState
	detail, err := shortcut.QueueDetail(context.Background(), c.r.b.Query, state.DefaultTenant, jobsQueue)
	refusal, refused := errors.AsType[*engine.Refusal](err)
	absent := refused && refusal.Code == engine.CodeNotFound
	if !absent && c.must("detail", err) {
		got = c.readJobs(detail.Values.Parallel)
	}
	possible := possibleStates(c.certain, "jobs", func(step int64) jobsState { return jobsScript[step].leaves })
	if !slices.Contains(possible, got) {
		c.fail("the queue of jobs has %+v, possible: %+v", got, possible)
	}
}

func (c *checker) readJobs(parallel bool) jobsState {
	got := jobsState{parallel: parallel}
	if !parallel { // otherwise the pops must finish a switch that the cut has interrupted
		c.must("switch", c.r.setDelivery(context.Background(), "parallel"))
	}
	c.takeDeadJobs(func(l *deadletter.DeadLetter) { got.dead += string(l.TxnID) })
	got.ready = c.takeReadyJobs()
	c.call(call{Op: "advance", N: distant})
	got.later = c.takeReadyJobs()
	return got
}

// takeReadyJobs makes dead letters of all deliverable jobs, because those show their counts.
func (c *checker) takeReadyJobs() string {
	for ctx := context.Background(); ; {
		letters, err := c.r.popJobs(ctx, 10, 30)
		if !c.must("pop", err) || letters == "" {
			break
		}
		_, err = c.r.b.Consumer.Ack(ctx, state.DefaultTenant, "", c.r.jobAcks(letters, consume.DLQ, -1))
		c.must("ack", err)
	}
	var all []string
	c.takeDeadJobs(func(l *deadletter.DeadLetter) {
		all = append(all, fmt.Sprint(string(l.TxnID), l.Attempts-1, strings.Repeat("!", int(l.RetryCount))))
	})
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (c *checker) takeDeadJobs(visit func(*deadletter.DeadLetter)) {
	query := deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: new(jobsQueue), Limit: 100}
	page, err := c.r.b.DeadLetters.DeadLetters(context.Background(), query)
	c.must("dead letters", err)
	for i := range page.Letters {
		visit(&page.Letters[i])
	}
	_, err = c.r.b.DeadLetters.DeleteDeadLetters(context.Background(), query)
	c.must("delete dead letters", err)
}
