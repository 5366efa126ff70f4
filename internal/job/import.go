package job

import (
	"bytes"
	"cmp"
	"context"

	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Import stores exported outcomes, whose offsets are now those of this broker, and returns how many were new. It leaves
// out those of unknown groups, and of messages that their group has yet to complete.
func (svc *Service) Import(ctx context.Context, scope Scope, records []Record) (stored int, err error) {
	size := 0
	for i := range records {
		x := &records[i]
		if err := x.check(scope.Queue); err != nil {
			return 0, err
		}
		size += len(x.Value) + len(x.ID) + len(x.First.ID) + len(x.To.ID) + produce.MessageOverhead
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

// kind returns 0 for timerCancelled and for an unknown name.
func (x *Record) kind() outcome.Kind {
	for kind, name := range recordKinds {
		if name == x.Kind {
			return kind
		}
	}
	return 0
}

// maxWorkerBytes is the longest name of a worker, and maxStoredError the most that an outcome keeps of an error.
const (
	maxWorkerBytes = 128
	maxStoredError = 512
)

func (x *Record) check(queue string) error {
	cancelsTimer := x.Kind == timerCancelled
	annotation := state.AnnotationKey{Timer: x.Timer, Group: x.Group}
	namesTimer := x.Timer != "" && x.Group != "" && annotation.Fits()
	switch {
	case x.kind() == 0 && !cancelsTimer:
		return badRequest("%.64q is no outcome of a job", x.Kind)
	case cancelsTimer && !namesTimer:
		return badRequest("the outcome %s needs a group and the key of a timer", x.Kind)
	case x.kind() == outcome.Replayed && x.To.ID == nil:
		return badRequest("the outcome %s needs first and to", x.Kind)
	case len(x.Value) > consume.MaxResultBytes:
		return badRequest("the value of %.200q has more than %d bytes", x.ID, consume.MaxResultBytes)
	case max(len(x.ID), len(x.First.ID), len(x.To.ID)) > produce.MaxTxnBytes:
		return badRequest("a transactionId has more than %d bytes", produce.MaxTxnBytes)
	}
	return cmp.Or(engine.CheckNames(queue, x.Partition, x.Group),
		engine.CheckNames(queue, x.First.Partition, ""), engine.CheckNames(queue, x.To.Partition, ""))
}

func (r *reader) importOne(x Record, encrypts bool) (isNew bool, err error) {
	x.Worker, x.Error = delivery.Shorten(x.Worker, maxWorkerBytes), delivery.Shorten(x.Error, maxStoredError)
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
	owner := r.queue.Groups[x.Group]
	if x.Group == "" {
		owner = outcome.AllGroups(r.queue)
	}
	entry := outcome.Entry{
		Kind: x.kind(), Job: r.jobAt(&x.Place), Attempts: x.Attempts, Failures: x.Failures,
		Worker: x.Worker, Error: x.Error, Value: x.Value,
		Time: min(max(r.State.Clock.Steady(x.Time), 1), rec.Timestamp),
	}
	if entry.Kind == outcome.Replayed {
		entry.First, entry.To = r.jobAt(&x.First), r.jobAt(&x.To)
	}
	if owner == nil || r.Find(owner, entry.Kind, entry.Job, 0).Kind != 0 {
		return
	}
	if p := r.State.Partitions.Peek(entry.At.Partition); p != nil && !entry.LeadsBack() {
		pos, exact := delivery.PositionOf(r.Lookup, owner, p)
		if !r.Needs(exact) || pos.IsPending(owner, p, entry.At.Offset) {
			return
		}
	}
	outcome.For(r.svc.engine, rec, owner).Add(entry)
}

// jobAt returns the job of a place. It has an address only if the message there has its id.
func (r *reader) jobAt(x *Place) outcome.Job {
	name := cmp.Or(x.Partition, state.DefaultPartition)
	if p := r.State.Partition(r.queue, name); retains(p, x.Offset) {
		if txn, ready := r.Lookup.TxnAt(p, x.Offset); r.Needs(ready) && bytes.Equal(txn, x.ID) {
			return outcome.JobAt(p, x.Offset, x.ID)
		}
	}
	return outcome.Job{Home: state.JobHome(name), ID: x.ID, At: outcome.Nowhere}
}
