package job

import (
	"cmp"
	"context"

	"queend"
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
	lease, err := queend.ParseID(report.Lease)
	switch {
	case err != nil:
		return false, badRequest("leaseId must be that of the pop which has delivered the job")
	case len(report.Progress) == 0:
		return false, badRequest("progress is required")
	case len(report.Progress) > MaxProgressBytes:
		return false, badRequest("progress has %d bytes, and may have at most %d",
			len(report.Progress), MaxProgressBytes)
	}
	r := svc.newReader(ctx, report.Scope)
	defer r.release()
	err = r.plan(func() (err error) {
		cancelled, err = r.setProgress(&report, lease)
		return err
	})
	return cancelled, cmp.Or(svc.engine.AwaitAll(ctx), err)
}

// heldJob is a message under a lease.
type heldJob struct {
	delivery.GroupPartition
	offset queend.Offset
	txn    []byte
}

func (r *reader) setProgress(report *Report, lease queend.ID) (cancelled bool, err error) {
	held := r.findHeld(&report.Ref, lease, false)
	if len(held) == 0 && r.Ready {
		held = r.findHeld(&report.Ref, lease, true)
	}
	switch {
	case !r.Ready:
		return false, nil
	case len(held) == 0:
		r.svc.engine.CommitWithTime(r.svc.engine.Begin()) // the lease may have expired
		return false, conflict("invalid or expired lease: it does not hold the job %.200q", report.ID)
	case len(held) > 1:
		return false, badRequest("the lease holds %.200q in several partitions, so partition must name one", report.ID)
	}
	p, g, off := held[0].Partition, held[0].Group, held[0].offset
	annotation := state.JobAnnotation{TxnID: string(held[0].txn), ID: lease, AnnotationKey: state.AnnotationKey{
		Kind: state.Progress, Queue: r.queue.ID, At: state.Address{Partition: p.ID, Offset: off}, Group: g.Name,
	}}
	if _, exists := r.State.JobAnnotation(annotation.AnnotationKey); !exists {
		if err := r.svc.engine.Memory.CheckReserve(r.scope.Queue); err != nil {
			return false, err
		}
	}
	stored, _, refusal := r.svc.producer.ProtectValue(r.queue.Options.EncryptionEnabled, report.Progress, nil)
	if refusal != "" {
		return false, conflict("%s", refusal)
	}
	rec := r.svc.engine.Begin()
	annotation.Time, annotation.Value = rec.Timestamp, string(stored)
	rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
	r.svc.engine.Commit(rec)
	return r.State.IsCancelled(p, g, off), nil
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
			held = append(held, heldJob{at, off, txn})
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
