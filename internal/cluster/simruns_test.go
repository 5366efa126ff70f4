package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// simWorkflows is a queue whose jobs take steps (docs/rules/step-rules.md). It has their children too.
const simWorkflows = "workflows"

var simWorkflowScope = job.Scope{Tenant: state.DefaultTenant, Queue: simWorkflows}

// The entries that the workers of a parent and of a child record, in order.
var (
	simParentSteps = []journal.Kind{journal.Step, journal.Sleep, journal.Children, journal.Received, journal.Step}
	simChildSteps  = []journal.Kind{journal.Step}
)

// simChildren is how many children a parent has.
const simChildren = 2

// simWorkflow is what clients were told about a parent or a child. Its payload is its index in sim.workflows.
type simWorkflow struct {
	id       string // that of a child is "" until it is delivered or reported
	parent   *simWorkflow
	children [simChildren]*simWorkflow
	stored   bool

	told        []simKnown[string] // entries that its journal must have
	offered     map[string]bool    // all that workers and senders have tried to add
	lastLease   simKnown[string]
	lastBegan   time.Duration // the pop of that lease
	mayCancel   bool
	wasAnswered bool // an event has been stored
}

func (w *simWorkflow) report() job.Report {
	return job.Report{Scope: simWorkflowScope, Ref: job.Ref{ID: []byte(w.id)}}
}

func (s *sim) createWorkflowQueue() {
	outcome := s.configure(simWorkflows, state.ParallelDelivery, state.Setting{Name: "retryLimit", Int: 1000},
		state.Setting{Name: "resultRetentionSeconds", Int: 30 * 86400},
		state.Setting{Name: "dedupWindowSeconds", Int: 86400})
	s.check(outcome == simDone, "%s cannot be created", simWorkflows)
}

func (s *sim) newWorkflow(parent *simWorkflow) (*simWorkflow, produce.PushItem) {
	w := &simWorkflow{parent: parent, offered: map[string]bool{}}
	s.workflows = append(s.workflows, w)
	return w, produce.PushItem{Queue: simWorkflows, Payload: fmt.Append(nil, len(s.workflows)-1)}
}

func (s *sim) pushWorkflow() *simWorkflow {
	w, item := s.newWorkflow(nil)
	w.id, item.TxnID = string(item.Payload), item.Payload
	var results []produce.PushResult
	outcome := s.request("push a workflow", func(ctx context.Context, b *simBroker) (err error) {
		results, err = b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
		return err
	})
	if outcome == simDone && results[0].Status != produce.PushBuffered {
		w.stored = true
	}
	return w
}

// requestOrConflict is request for a call that gets 409 once a lease or a job has ended.
func (s *sim) requestOrConflict(what string, call simRequest) (succeeded, conflicts bool) {
	outcome := s.request(what, func(ctx context.Context, b *simBroker) error {
		err := call(ctx, b)
		conflicts = refusalCode(err) == engine.CodeConflict
		if conflicts {
			return nil
		}
		return err
	})
	return outcome == simDone && !conflicts, outcome == simDone && conflicts
}

func (s *sim) sendEvent(w *simWorkflow) {
	s.serial++
	x := journal.Entry{Kind: journal.Event, Name: "paid", Value: fmt.Sprint(s.serial)}
	w.offered[simEntryText(&x)] = true
	sent, _ := s.requestOrConflict("send an event", func(ctx context.Context, b *simBroker) error {
		event := job.Event{Name: x.Name, Value: []byte(x.Value)}
		_, err := b.replica.Jobs.Send(ctx, simWorkflowScope, w.report().Ref, event)
		return err
	})
	if sent {
		w.wasAnswered, w.told = true, append(w.told, simKnown[string]{simEntryText(&x), s.now})
		s.reach("events sent")
	}
}

func (s *sim) cancelWorkflow(w *simWorkflow) {
	w.mayCancel = true
	s.request("cancel a workflow", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Jobs.Cancel(ctx, simWorkflowScope, w.report().Ref)
		return err
	})
}

func (s *sim) useWorkflows() {
	parents := slices.DeleteFunc(slices.Clone(s.workflows), func(w *simWorkflow) bool {
		return w.parent != nil || !w.stored
	})
	switch n := s.random.IntN(30); {
	case n < 3 || len(parents) == 0:
		s.pushWorkflow()
	case n < 4:
		s.cancelWorkflow(simPick(s, parents))
	case n < 8:
		s.sendEvent(simPick(s, parents))
	default:
		if d := s.popWorkflow(1 + s.random.Int64N(2)); d != nil {
			s.runWorkflow(d, func() {
				if s.chance(0.1) { // which may outlast the lease
					s.sleep(s.between(0, 3*time.Second))
				}
			})
		}
	}
}

// simWorker is a workflow under one lease.
type simWorker struct {
	*simWorkflow
	held   job.Report
	ack    consume.AckItem
	popped time.Duration
}

// popWorkflow returns nil if it gets no job.
func (s *sim) popWorkflow(seconds int64) *simWorker {
	var res *consume.PopResult
	began := s.now
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: simWorkflows, Batch: 1, LeaseSeconds: seconds}
	outcome := s.request("pop a workflow", func(ctx context.Context, b *simBroker) (err error) {
		res, err = b.replica.Consumer.Pop(ctx, req)
		return err
	})
	if outcome != simDone || len(res.Messages) == 0 {
		return nil
	}
	m, lease := res.Messages[0], res.LeaseID.String()
	n, err := strconv.Atoi(string(m.Payload))
	s.require(err == nil, "a workflow has the payload %s", m.Payload)
	w := s.workflows[n]
	s.observeID(w, string(m.TxnID))
	s.check(m.Journal || len(w.toldBefore(began)) == 0, "WF1: workflow %s is delivered without its journal", w.id)
	w.stored, w.lastLease, w.lastBegan = true, simKnown[string]{lease, s.now}, began
	d := &simWorker{simWorkflow: w, held: w.report(), popped: s.now}
	d.held.Lease = lease
	d.ack = consume.AckItem{TxnID: m.TxnID, Partition: m.JobHandle.String(), Lease: lease, DelayMS: -1}
	return d
}

// asWorker makes a request that needs the lease, and checks that it fails after a later delivery (WF3).
func (s *sim) asWorker(d *simWorker, what string, call simRequest) bool {
	isReplaced := d.lastBegan > d.popped && d.lastLease.at(s.now) != ""
	succeeded, conflicts := s.requestOrConflict(what, call)
	s.check(!succeeded || !isReplaced, "WF3: a worker that has lost workflow %s can still %s", d.id, what)
	if conflicts && isReplaced {
		s.reach("workers fenced")
	}
	return succeeded
}

// runWorkflow does what WF4 asks of a client, until the job has ended or must wait. It calls stall before each write.
func (s *sim) runWorkflow(d *simWorker, stall func()) {
	steps := simParentSteps
	if d.parent != nil {
		steps = simChildSteps
	}
	for {
		var page job.JournalPage
		began := s.now
		if !s.asWorker(d, "read a journal", func(ctx context.Context, b *simBroker) (err error) {
			page, err = b.replica.Jobs.Journal(ctx, job.JournalQuery{Report: d.held})
			return err
		}) {
			return
		}
		s.observeJournal(d.simWorkflow, &page, began)
		stall()
		switch wait, mustWait := simWaitOf(&page); {
		case mustWait && d.parent == nil:
			s.suspendWorkflow(d, wait)
			return
		case int(page.Run.Written) == len(steps):
			s.endWorkflow(d)
			return
		case !s.recordStep(d, steps[page.Run.Written], page.Run.Written+1):
			return
		}
	}
}

// simWaitOf returns what a parent waits for. It names no time beside an event or its children, so a lost wake shows.
func simWaitOf(page *job.JournalPage) (wait job.Suspension, mustWait bool) {
	for _, x := range page.Entries {
		switch {
		case x.Kind == journal.Sleep && x.Until > page.Now:
			return job.Suspension{Until: x.Until}, true
		case x.Kind == journal.Children && page.Run.ChildrenEnded < simChildren:
			return job.Suspension{ChildrenEnded: new(int64(simChildren))}, true
		case x.Kind == journal.Children && page.Run.Events == 0:
			return job.Suspension{Events: new(int64(0))}, true
		}
	}
	return wait, false
}

func (s *sim) suspendWorkflow(d *simWorker, wait job.Suspension) {
	if s.asWorker(d, "suspend", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Jobs.Suspend(ctx, d.held, wait)
		return err
	}) {
		s.reach("workflows suspended")
	}
}

// recordStep sends an entry up to twice, as a client does that has had no response.
func (s *sim) recordStep(d *simWorker, kind journal.Kind, sequence int64) bool {
	s.serial++
	step := job.Step{Entry: journal.Entry{Kind: kind, Name: fmt.Sprint("step", sequence)}, Sequence: sequence}
	switch kind {
	case journal.Step:
		step.Value = fmt.Sprint(s.serial)
	case journal.Sleep:
		step.DelayMS = new(int64(300))
	case journal.Received:
		step.Number = 1
	case journal.Children:
		step.Children = s.childrenOf(d.simWorkflow)
	}
	text := simEntryText(&step.Entry)
	d.offered[text] = true
	record := func(ctx context.Context, b *simBroker) error {
		sent := step
		sent.Children = slices.Clone(step.Children)
		_, err := b.replica.Jobs.Record(ctx, d.held, &sent)
		return err
	}
	recorded := s.asWorker(d, "record a step", record)
	if !recorded || s.chance(0.1) {
		recorded = s.asWorker(d, "repeat a step", record) || recorded
	}
	if recorded {
		d.told = append(d.told, simKnown[string]{text, s.now})
		s.reach("steps recorded")
	}
	return recorded
}

// childrenOf returns the same items at each attempt.
func (s *sim) childrenOf(parent *simWorkflow) (items []produce.PushItem) {
	for i := range parent.children {
		if parent.children[i] == nil {
			parent.children[i], _ = s.newWorkflow(parent)
		}
		payload := fmt.Append(nil, slices.Index(s.workflows, parent.children[i]))
		items = append(items, produce.PushItem{Queue: simWorkflows, Payload: payload})
	}
	return items
}

// endWorkflow completes a job with its id as the result. A child sometimes fails instead.
func (s *sim) endWorkflow(d *simWorker) {
	d.ack.Signal, d.ack.Result = consume.Completed, []byte(strconv.Quote(d.id))
	if d.parent != nil && s.chance(0.2) {
		d.ack.Signal, d.ack.Result = consume.DLQ, nil
	}
	s.request("ack a workflow", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Consumer.Ack(ctx, state.DefaultTenant, "", []consume.AckItem{d.ack})
		return err
	})
}
