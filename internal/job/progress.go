package job

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// MaxProgressBytes bounds the progress of a job (J4).
const MaxProgressBytes = 4 << 10

// Report is the progress of a running job. The lease stands for the group, so Scope.Group may be "" on any queue. The
// partition is needed only if the lease holds the id in several.
type Report struct {
	Scope
	Ref
	Lease    string
	Progress []byte // JSON
}

// SetProgress stores the progress of a job, and reports whether that is cancelled. It does not extend the lease.
func (svc *Service) SetProgress(ctx context.Context, report Report) (cancelled bool, err error) {
	switch size := len(report.Progress); {
	case size == 0:
		return false, badRequest("progress is required")
	case size > MaxProgressBytes:
		return false, badRequest("progress has %d bytes, and may have at most %d", size, MaxProgressBytes)
	}
	return svc.changeHeld(ctx, &report, func(r *reader, job *heldJob) error {
		return r.setProgress(job, report.Progress)
	})
}

// heldJob is a message under a lease.
type heldJob struct {
	delivery.GroupPartition
	offset  queend.Offset
	txn     []byte
	lease   queend.ID
	earlier []state.Address // see earlierMessages
}

// changeHeld plans a change that a worker makes to its job, and reports whether that is cancelled.
func (svc *Service) changeHeld(
	ctx context.Context, named *Report, change func(*reader, *heldJob) error,
) (cancelled bool, err error) {
	r := svc.newReader(ctx, named.Scope)
	defer r.release()
	err = r.plan(func() error {
		held, err := r.held(named)
		if err != nil || !r.Ready {
			return err
		}
		cancelled = outcome.MustStop(r.State, held.Partition, held.Group, held.offset)
		return change(r, held)
	})
	return cancelled, cmp.Or(svc.engine.AwaitAll(ctx), err)
}

// held returns the job that a worker names, if its lease still holds that.
func (r *reader) held(named *Report) (*heldJob, error) {
	lease, err := queend.ParseID(named.Lease)
	if err != nil {
		return nil, badRequest("leaseId must be that of the pop which has delivered the job")
	}
	held := r.findHeld(&named.Ref, lease, false)
	if len(held) == 0 && r.Ready {
		held = r.findHeld(&named.Ref, lease, true)
	}
	switch {
	case !r.Ready:
		return nil, nil
	case len(held) == 0:
		r.svc.engine.CommitWithTime(r.svc.engine.Begin()) // the lease may have expired
		return nil, conflict("invalid or expired lease: it does not hold the job %.200q", named.ID)
	case len(held) > 1:
		return nil, badRequest("the lease holds %.200q in several partitions, so partition must name one", named.ID)
	}
	return &held[0], nil
}

func (h *heldJob) job() outcome.Job { return outcome.JobAt(h.Partition, h.offset, h.txn) }

func (r *reader) setProgress(held *heldJob, progress []byte) error {
	at := state.Address{Partition: held.Partition.ID, Offset: held.offset}
	annotation := state.JobAnnotation{TxnID: string(held.txn), ID: held.lease, AnnotationKey: state.AnnotationKey{
		Kind: state.Progress, Queue: r.queue.ID, At: at, Group: held.Group.Name,
	}}
	if _, exists := r.State.JobAnnotation(annotation.AnnotationKey); !exists {
		if err := r.svc.engine.Memory.CheckReserve(r.scope.Queue); err != nil {
			return err
		}
	}
	stored, _, refusal := r.svc.producer.ProtectValue(r.queue.Options.EncryptionEnabled, progress, nil)
	if refusal != "" {
		return conflict("%s", refusal)
	}
	rec := r.svc.engine.Begin()
	annotation.Time, annotation.Value = rec.Timestamp, string(stored)
	rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
	r.svc.engine.Commit(rec)
	return nil
}

// findHeld returns the first message with an id that a lease holds in each partition of the scope, or the last replay
// of that id.
func (r *reader) findHeld(ref *Ref, lease queend.ID, replayed bool) (held []heldJob) {
	for _, at := range r.svc.delivery.LeasedBy(lease) {
		inGroup := r.scope.Group == "" || r.scope.Group == at.Group.Name
		inPartition := ref.Partition == "" || state.JobHome(ref.Partition) == state.JobHome(at.Partition.Name)
		if at.Partition.Queue != r.queue || !inGroup || !inPartition {
			continue
		}
		txn := ref.ID
		if replayed {
			txn = r.find(at.Group, &Ref{state.JobHome(at.Partition.Name), ref.ID}).Current.ID
		}
		if len(txn) == 0 {
			continue
		}
		if off, found := r.findLeased(at, lease, txn); found {
			held = append(held, heldJob{GroupPartition: at, offset: off, txn: txn, lease: lease})
		}
	}
	return held
}

func (r *reader) findLeased(at delivery.GroupPartition, lease queend.ID, txn []byte) (off queend.Offset, found bool) {
	cur := at.Partition.Cursors.Find(at.Group.ID)
	for from, end := range delivery.LeasedRanges(at, lease, r.Now) {
		for from < end {
			m, ready := r.Lookup.Find(at.Partition, txn, state.BeforeAll, from, end-1)
			if !r.Needs(ready) || !m.Found {
				break
			}
			if !cur.IsDone(m.Offset) {
				return m.Offset, true
			}
			from = m.Offset + 1
		}
	}
	return 0, false
}
