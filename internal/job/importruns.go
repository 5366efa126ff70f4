package job

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// A run is imported in the record that makes its job deliverable, so no worker gets the job without its journal. Its
// children are linked to it afterwards, when all of them have been imported. One that has ended by then is reported
// from its outcome, and one that is missing as done or cancelled, so the parent does not wait for ever.

// Attacher returns a function that adds a run to the record which stores its message. That needs the lock.
func (svc *Service) Attacher(x *ExportedRun) func(*state.Record, *state.Queue, outcome.Job) error {
	r := &reader{svc: svc, Reader: outcome.Reader{State: svc.state}}
	return func(rec *state.Record, q *state.Queue, job outcome.Job) error {
		return r.addRun(rec, q, &state.Run{At: job.At, Home: job.Home, TxnID: string(job.ID)}, x)
	}
}

// addRun completes a run that has its place, and adds it with its journal. It keeps an id that is set.
func (r *reader) addRun(rec *state.Record, q *state.Queue, run *state.Run, x *ExportedRun) error {
	if err := cmp.Or(r.checkJobQueue(q.Name, q), r.svc.engine.Memory.CheckGrowth(q.Name, 1)); err != nil {
		return err
	}
	run.RunKey = state.RunKey{Tenant: q.Tenant, Queue: q.Name, ID: cmp.Or(run.ID, x.RunID)}
	if _, isTaken := r.State.Run(run.RunKey); isTaken { // by the original, whose queue was deleted
		run.ID = r.svc.engine.MintID(rec.Timestamp)
	}
	run.QueueID, run.Written, run.Generation, run.Events = q.ID, x.Written, x.Generation, x.Events
	run.Children, run.ChildrenEnded, run.Confidential = x.Children, x.ChildrenEnded, x.Confidential
	if len(x.Awaited) > 0 {
		run.Unlinked = 1
	}
	if g := q.Groups[x.Group]; g != nil {
		run.Group = g.ID
	}
	entries := slices.Clone(x.Entries)
	for i := range entries {
		e := &entries[i]
		e.At = min(r.State.Clock.Steady(e.At), rec.Timestamp)
		if e.Until != 0 {
			e.Until -= r.State.Clock.Offset()
		}
	}
	if err := r.appendTo(rec, run, &run.Journal, false, entries...); err != nil {
		return err
	}
	rec.Add(&state.RunSet{Run: *run})
	return nil
}

// RunImport has the runs that are no messages of the export, and the children that imported runs wait for.
type RunImport struct {
	Scope
	Runs     []ExportedRun
	Links    []ParentLink // those of one parent in the order of their numbers
	Revive   bool         // a job is stored again although it was cancelled here
	Producer *string
}

// ParentLink is a ChildLink with its parent.
type ParentLink struct {
	Parent Ref
	ChildLink
}

// ImportRuns stores what this broker lacks of an import, and returns how many runs that were.
func (svc *Service) ImportRuns(ctx context.Context, in *RunImport) (stored int, err error) {
	var size int64
	for i := range in.Runs {
		x := &in.Runs[i]
		if err := engine.CheckNames(in.Queue, x.Partition, x.Group); err != nil {
			return 0, err
		}
		size += x.Size()
	}
	for i := range in.Links {
		if err := engine.CheckNames(in.Links[i].Queue, in.Links[i].Home, ""); err != nil {
			return 0, err
		}
	}
	release, err := svc.engine.Admission.Admit(ctx, size)
	if err != nil {
		return 0, err
	}
	defer release()
	r := svc.newReader(ctx, in.Scope)
	defer r.release()
	for i := 0; i < len(in.Runs) && err == nil; i++ {
		err = r.plan(func() error {
			isNew, err := r.importRun(in, &in.Runs[i])
			if isNew {
				stored++
			}
			return err
		})
		r.release()
	}
	for i := 0; i < len(in.Links) && err == nil; i++ {
		err = r.plan(func() error { return r.link(&in.Links[i]) })
		r.release()
	}
	return stored, cmp.Or(err, svc.engine.AwaitAll(ctx))
}

func (r *reader) importRun(in *RunImport, x *ExportedRun) (isNew bool, err error) {
	if r.queue == nil {
		return false, engine.NoSuchQueue(r.scope.Queue)
	}
	rec := r.svc.engine.Begin()
	if x.Timer == nil {
		err = r.importDeadRun(rec, x)
	} else if r.lacksJob(x, in.Revive) && r.Ready {
		err = r.importSuspended(rec, x, in.Producer)
	}
	if err != nil || !r.Ready || rec.Empty() {
		return false, err
	}
	r.svc.engine.Commit(rec)
	return true, nil
}

// importDeadRun gives an imported dead letter its run.
func (r *reader) importDeadRun(rec *state.Record, x *ExportedRun) error {
	letter := r.State.DeadLetters[x.DeadLetter]
	if letter == nil || letter.Queue != r.queue {
		return nil
	}
	txn, ready := r.Lookup.TxnAt(r.queue.DeadLetterPartition, letter.StoredAt)
	if _, exists := r.State.RunOfLetter(letter); exists || !r.Needs(ready) {
		return nil
	}
	job := outcome.JobAt(r.State.Partitions.Peek(letter.Partition), letter.Offset, txn)
	run := state.Run{At: job.At, Home: job.Home, TxnID: string(txn)}
	if job.At == outcome.Nowhere {
		run.ID = letter.ID
	}
	return r.addRun(rec, r.queue, &run, x)
}

// lacksJob reports whether no job with the id of a run is unfinished, or has ended in this broker.
func (r *reader) lacksJob(x *ExportedRun, revive bool) bool {
	return !slices.ContainsFunc(r.findForAll(&x.Ref), func(v status) bool {
		if v.State.unfinished() {
			return true
		}
		isRevived := revive && v.State == Cancelled
		isOwn := v.State != Done && v.State != Skipped && !v.ending.IsImported()
		return isOwn && !isRevived
	})
}

func (r *reader) importSuspended(rec *state.Record, x *ExportedRun, producer *string) error {
	from := x.Timer
	body := state.TimerBody{Partition: state.JobHome(cmp.Or(x.Partition, state.DefaultPartition))}
	body.TxnID, body.Priority, body.TTLSeconds = x.ID, from.Priority, from.TTLSeconds
	body.Headers = header.AddOrigin(from.Headers, header.Origin{ID: from.OriginalID})
	if producer != nil {
		body.Producer, body.HasProducer = []byte(*producer), true
	}
	if err := r.setPayload(&body, from.Payload); err != nil {
		return err
	}
	run := state.Run{
		At: outcome.Nowhere, Home: body.Partition, TxnID: string(x.ID), Scheduled: true,
		WakeEvents: from.WakeEvents, WakeEnded: from.WakeEnded,
	}
	if err := r.addRun(rec, r.queue, &run, x); err != nil {
		return err
	}
	wait := r.svc.producer.Remaining(produce.Delay{Micros: from.Due, Absolute: true}, rec.Timestamp)
	r.addWakeTimer(rec, &run, &body, max(wait, 0))
	return nil
}

// link commits the link from a child to an imported parent, unless that has it already.
func (r *reader) link(x *ParentLink) error {
	scope := r.scope
	defer func() { r.scope = scope }()
	var parent state.Run
	for _, v := range r.findForAll(&x.Parent) {
		if run, found := r.runOf(&v); found {
			parent = run
		}
	}
	if !r.Ready || parent.Unlinked == 0 || x.Number < parent.Unlinked {
		return nil
	}
	child := r.childFor(state.RunKey{Tenant: parent.Tenant, Queue: x.Queue, ID: x.ID}, x.Home)
	if !r.Ready {
		return nil
	}
	if child.RunKey == parent.RunKey {
		return badRequest("the job %q cannot be its own child", x.Parent.ID)
	}
	child.Parent = state.Parent{Queue: parent.Queue, ID: parent.ID, Number: x.Number, Depth: x.Depth}
	child.Reported, parent.Unlinked = false, x.Number+1
	rec := r.svc.engine.Begin()
	rec.Add(&state.RunSet{Run: parent})
	rec.Add(&state.RunSet{Run: child})
	r.svc.engine.Commit(rec)
	r.svc.Endings.note(child.RunKey)
	return nil
}

// childFor returns the run of a child, or a new one at the place that its job has here.
func (r *reader) childFor(key state.RunKey, home string) state.Run {
	ref := Ref{home, key.ID.Append(nil)}
	child := state.Run{RunKey: key, At: outcome.Nowhere, Home: home, TxnID: string(ref.ID)}
	r.queue, r.scope = r.State.Queue(key.Tenant, key.Queue), Scope{Tenant: key.Tenant, Queue: key.Queue}
	if r.queue == nil || r.queue.IsInternal() {
		return child
	}
	child.QueueID = r.queue.ID
	for _, v := range r.findForAll(&ref) {
		switch run, found := r.runOf(&v); {
		case found:
			return run
		case v.timer != nil:
			child.At, child.Scheduled = state.Address{}, true
		case v.subject.At.Offset != queend.NoOffset:
			child.At, child.Home, child.TxnID = v.subject.At, v.subject.Home, string(v.subject.ID)
		}
	}
	return child
}
