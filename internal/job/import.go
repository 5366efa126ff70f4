package job

import (
	"bytes"
	"cmp"
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Import stores exported outcomes, whose offsets are now those of this broker, and returns how many were new. It leaves
// out those of unknown groups, and never replaces what this broker has recorded itself.
func (svc *Service) Import(ctx context.Context, scope Scope, records []Record) (stored int, err error) {
	size := 0
	for i := range records {
		x := &records[i]
		if err := x.check(scope.Queue); err != nil {
			return 0, err
		}
		size += x.size() + produce.MessageOverhead
	}
	release, err := svc.engine.Admission.Admit(ctx, int64(size))
	if err != nil {
		return 0, err
	}
	defer release()
	r := svc.newReader(ctx, scope)
	defer r.release()
	encrypts := svc.producer.Encrypts(scope.Tenant, scope.Queue)
	for i := 0; i < len(records) && err == nil; i++ {
		var isNew bool
		isNew, err = r.importOne(records[i], encrypts)
		if isNew {
			stored++
		}
		r.release()
	}
	return stored, cmp.Or(err, svc.engine.AwaitAll(ctx))
}

// kind returns 0 for timerCancelled, for superseded and for an unknown name.
func (x *Record) kind() outcome.Kind {
	for kind, name := range recordKinds {
		if name == x.Kind {
			return kind
		}
	}
	return 0
}

// maxWorkerBytes is the longest name of a worker.
const maxWorkerBytes = 128

func (x *Record) check(queue string) error {
	cancelsTimer := x.Kind == timerCancelled
	annotation := state.AnnotationKey{Timer: x.Timer, Group: x.Group}
	namesTimer := x.Timer != "" && x.Group != "" && annotation.Fits()
	switch {
	case x.kind() == 0 && !cancelsTimer && x.Kind != superseded:
		return badRequest("%.64q is no outcome of a job", x.Kind)
	case cancelsTimer && !namesTimer:
		return badRequest("the outcome %s needs a group and the key of a timer", x.Kind)
	case x.kind() == outcome.Replayed && x.To.ID == nil:
		return badRequest("the outcome %s needs first and to", x.Kind)
	case len(x.Ranges) > 0:
		return cmp.Or(x.checkRanges(), engine.CheckNames(queue, x.Partition, x.Group))
	case x.kind() == outcome.Skipped, x.kind() == outcome.Reopened, x.kind() == outcome.Suspended, x.Kind == superseded:
		return badRequest("the outcome %s needs ranges", x.Kind)
	case x.Time == 0:
		return badRequest("the outcome %s of %.200q needs a time", x.Kind, x.ID)
	case len(x.Value) > consume.MaxResultBytes:
		return badRequest("the value of %.200q has more than %d bytes", x.ID, consume.MaxResultBytes)
	case max(len(x.ID), len(x.First.ID), len(x.To.ID)) > produce.MaxTxnBytes:
		return badRequest("a transactionId has more than %d bytes", produce.MaxTxnBytes)
	case min(x.Serial, x.First.Serial, x.To.Serial) < 0, max(x.Serial, x.First.Serial, x.To.Serial) > maxSerial:
		return badRequest("a serial must be between 0 and %d", int64(maxSerial))
	}
	return cmp.Or(engine.CheckNames(queue, x.Partition, x.Group),
		engine.CheckNames(queue, x.First.Partition, ""), engine.CheckNames(queue, x.To.Partition, ""))
}

func (x *Record) checkRanges() error {
	kind := x.kind()
	isEnd := endStates[kind] != "" && kind != outcome.Replayed
	if !isEnd && kind != outcome.Reopened && x.Kind != superseded {
		return badRequest("the outcome %s cannot have ranges", x.Kind)
	}
	if len(x.Ranges) > MaxRanges || len(x.Value) > 0 {
		return badRequest("an outcome has at most %d ranges, and then no value", MaxRanges)
	}
	end := queend.Offset(0)
	for _, one := range x.Ranges {
		if one.From < end || one.End <= one.From {
			return badRequest("the ranges of an outcome must be offsets in rising order")
		}
		end = one.End
	}
	return nil
}

func (r *reader) importOne(x Record, encrypts bool) (isNew bool, err error) {
	x.Worker, x.Error = delivery.Shorten(x.Worker, maxWorkerBytes), delivery.Shorten(x.Error, maxErrorBytes)
	var refusal string
	x.Value, _, refusal = r.svc.producer.ProtectValue(encrypts && len(x.Value) > 0, x.Value, nil)
	if refusal != "" {
		return false, conflict("%s", refusal)
	}
	if encrypts {
		x.Error = r.svc.engine.Keys.EncryptText(x.Error)
	}
	err = r.plan(func() error {
		if r.queue == nil {
			return engine.NoSuchQueue(r.scope.Queue)
		}
		rec := r.svc.engine.Begin()
		if x.Kind == timerCancelled {
			r.importTimerCancel(rec, &x)
		} else {
			r.importEntry(rec, &x)
		}
		if r.Ready {
			isNew = !rec.Empty()
			r.svc.engine.Commit(rec)
		}
		return nil
	})
	return isNew, err
}

// importTimerCancel adds an annotation that precedes its timer, which may fire as soon as it is imported.
func (r *reader) importTimerCancel(rec *state.Record, x *Record) {
	key := state.AnnotationKey{Kind: state.TimerCancellation, Queue: r.queue.ID, Timer: x.Timer, Group: x.Group}
	if _, exists := r.State.JobAnnotation(key); !exists {
		rec.Add(&state.AnnotationSet{JobAnnotation: state.JobAnnotation{
			AnnotationKey: key, Time: rec.Timestamp, TxnID: string(x.ID),
		}})
	}
}

func (r *reader) importEntry(rec *state.Record, x *Record) {
	owner := r.ownerOf(x.Group)
	entry := outcome.Entry{
		Kind: x.kind(), Time: outcome.Implied, Attempts: x.Attempts, Failures: x.Failures,
		Worker: x.Worker, Error: x.Error, Value: x.Value,
	}
	if x.Time != 0 {
		entry.Time = max(r.State.Clock.Steady(x.Time), outcome.Implied)
	}
	if x.Started != 0 {
		entry.Started = r.State.Clock.Steady(x.Started)
	}
	isName := entry.Kind == outcome.Renamed || entry.Kind == outcome.Held
	if isName {
		owner = outcome.AllGroups(r.queue)
	}
	isNew := entry.Kind.IsHistory() || entry.Kind == outcome.Suspended || x.Kind == superseded
	isUnreadable := isNew && !r.svc.engine.IsUpgraded() // for an older member of the cluster
	if owner == nil || isUnreadable {
		return
	}
	w := outcome.For(r.svc.engine, rec, owner)
	if len(x.Ranges) > 0 {
		r.importRanges(rec, w, entry, x)
		return
	}
	entry.Job = r.jobAt(&x.Place)
	if entry.Kind == outcome.Replayed {
		entry.First, entry.To = r.jobAt(&x.First), r.jobAt(&x.To)
	}
	switch goesByID := isName || x.Offset == queend.NoOffset; {
	case x.Offset != queend.NoOffset && entry.At == outcome.Nowhere: // another message is there
	case goesByID && r.hasOwnJob(owner, &entry):
	case len(r.Originals(r.queue, entry.Job)) > 0: // they have all this
	case entry.Kind == outcome.Progress:
		r.importProgress(rec, owner, &entry)
	case entry.Kind == outcome.Replayed && r.isPending(owner, entry.At): // after a seek back, it leads to the history
		r.Import(w, &entry)
	case entry.Kind.IsEnding() && !entry.LeadsBack() && !r.lacksEnd(owner, &entry):
	default:
		r.Import(w, &entry)
	}
}

// importRanges adds ranges even if some of their messages are pending or have ended here. That end is the later one.
func (r *reader) importRanges(rec *state.Record, w outcome.Writer, like outcome.Entry, x *Record) {
	p := r.State.Partition(r.queue, cmp.Or(x.Partition, state.DefaultPartition))
	if p == nil || x.Ranges[len(x.Ranges)-1].End > p.End {
		return
	}
	if x.Kind == superseded {
		outcome.SupersedeRetained(r.State, rec, p, x.Ranges)
		return
	}
	for _, entry := range w.Join(like, p.ID, x.Ranges) {
		r.Import(w, &entry)
	}
}

// lacksEnd reports whether a group has passed the message of an entry, and has only imported or no ends for it.
func (r *reader) lacksEnd(owner *state.Group, x *outcome.Entry) bool {
	if r.isPending(owner, x.At) {
		return false
	}
	end := r.Ending(owner, x.Job, 0)
	return end.Kind == 0 || end.Kind == outcome.Unknown || end.IsImported()
}

func (r *reader) isPending(g *state.Group, at state.Address) bool {
	p := r.State.Partitions.Peek(at.Partition)
	if p == nil {
		return false
	}
	pos, exact := delivery.PositionOf(r.Lookup, g, p)
	return r.Needs(exact) && pos.IsPending(g, p, at.Offset)
}

// hasOwnJob reports whether the id of an entry names a job that was pushed to this broker, and not imported.
func (r *reader) hasOwnJob(owner *state.Group, x *outcome.Entry) bool {
	name := r.Name(r.queue, x.Home, x.ID)
	if name.Kind != 0 && !name.IsImported() && !r.hasMessage(name.Job) {
		return true
	}
	_, s, found := r.findMessage(owner, r.homes(x.Home, x.ID), x.Job, false)
	if !found || !retains(r.State.Partitions.Peek(s.At.Partition), s.At.Offset) {
		return false
	}
	return r.originOf(s.At).IsZero()
}

// importProgress keeps the progress of an unfinished job in memory, as a worker's report does.
func (r *reader) importProgress(rec *state.Record, owner *state.Group, x *outcome.Entry) {
	key := state.AnnotationKey{Kind: state.Progress, Queue: r.queue.ID, At: x.At, Group: owner.Name}
	old := r.Find(owner, outcome.Progress, x.Job, 0)
	_, inMemory := r.State.JobAnnotation(key)
	isOlder := old.IsImported() && old.Time < x.Time
	switch {
	case inMemory, old.Kind != 0 && !isOlder:
	case !r.isPending(owner, x.At):
		r.Import(outcome.For(r.svc.engine, rec, owner), x)
	case len(x.Value) <= 2*MaxProgressBytes && r.svc.engine.Memory.CheckReserve(r.scope.Queue) == nil:
		rec.Add(&state.AnnotationSet{JobAnnotation: state.JobAnnotation{
			AnnotationKey: key, Time: rec.Timestamp, TxnID: string(x.ID), Value: string(x.Value),
		}})
	}
}

// jobAt returns the job of a place. It has no address if the message there has another id.
func (r *reader) jobAt(x *Place) outcome.Job {
	name := cmp.Or(x.Partition, state.DefaultPartition)
	if x.Offset == queend.NoOffset && x.Serial != 0 {
		return outcome.Job{Home: state.JobHome(name), ID: x.ID, At: outcome.Apart(x.Serial)}
	}
	p := r.State.Partition(r.queue, name)
	if retains(p, x.Offset) {
		if txn, ready := r.Lookup.TxnAt(p, x.Offset); r.Needs(ready) && bytes.Equal(txn, x.ID) {
			return outcome.JobAt(p, x.Offset, x.ID)
		}
	} else if p != nil && x.Offset >= 0 && x.Offset < p.Start { // it has been removed since its import
		return outcome.JobAt(p, x.Offset, x.ID)
	}
	return outcome.Job{Home: state.JobHome(name), ID: x.ID, At: outcome.Nowhere}
}
