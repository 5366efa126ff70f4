package consume

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
)

// Receipt names one delivery of a message by a receive.
type Receipt struct {
	Partition queend.ID
	Offset    queend.Offset
	Lease     queend.ID
}

// precedes reports whether the receipt is older than the first receive that the cursor knows of. A seek or a restore
// then lies between them, and after a restore the offset can belong to another message.
func (r *Receipt) precedes(firstReceive int64) bool {
	return engine.MintedAt(r.Lease)+state.Millisecond <= firstReceive
}

// ReceiptChange completes the message of a receipt, or else sets the end of its timeout.
type ReceiptChange struct {
	Receipt
	Complete bool
	Seconds  int64 // from now; the timeout may also become shorter
}

// SettleRequest changes messages that receives from one queue have delivered.
type SettleRequest struct {
	Tenant  queend.ID
	Queue   string
	Changes []ReceiptChange
	// Late lets any receipt of a message complete it, or a job that outlasts its timeout would run for ever. A late
	// receipt can also begin its timeout again until the next claim, and change that of a later delivery.
	Late bool
	// MaxSeconds is how long after its receive a timeout may end.
	MaxSeconds int64
}

// ReceiptStatus is the result of a ReceiptChange. Only ReceiptApplied has changed anything.
type ReceiptStatus uint8

// The values of ReceiptStatus.
const (
	_ ReceiptStatus = iota
	ReceiptApplied
	ReceiptDone    // the message was completed or removed before
	ReceiptStale   // its timeout has ended, or it was delivered again
	ReceiptTooLong // the timeout would end after MaxSeconds
)

// Settle applies changes in their order and in one record, and returns their results once they are durable.
// Completing a message never completes another, and nothing charges the retry budget (SQ38 to SQ41).
func (svc *Service) Settle(ctx context.Context, r *SettleRequest) ([]ReceiptStatus, error) {
	var batch Batch
	results, lsn := svc.SettleInBatch(&batch, r)
	if err := svc.awaitLease(ctx, lsn, batch.leaseEnd); err != nil {
		return nil, err
	}
	svc.CountBatch(&batch)
	return results, nil
}

// SettleInBatch is Settle without the wait for lsn. The caller makes the batch durable.
func (svc *Service) SettleInBatch(batch *Batch, r *SettleRequest) (results []ReceiptStatus, lsn queend.LSN) {
	x := receiptPlan{ackPlan: svc.newAckPlan(r.Tenant, ""), req: r, batch: batch, offsets: make([]queend.Offset, 0, maxReceived)}
	defer x.release()
	results = make([]ReceiptStatus, len(r.Changes))
	svc.engine.Locked(func() {
		x.begin()
		for i := range r.Changes {
			results[i] = x.apply(&r.Changes[i])
		}
		x.completeAll()
		if totals := &x.rec.Totals; totals.AckMessages > 0 {
			totals.AckRequests = 1
			batch.ackRequests, batch.ackMessages = batch.ackRequests+1, batch.ackMessages+totals.AckMessages
		}
		lsn = x.commit()
	})
	batch.settled = true
	return results, lsn
}

// receiptPlan is a SettleRequest in progress. It needs no disk, because a receipt has the offset of its message.
type receiptPlan struct {
	*ackPlan
	req   *SettleRequest
	batch *Batch
	// The messages that consecutive changes complete in one partition. Its cursor is copied once for all of them.
	completing *ackTarget
	offsets    []queend.Offset
}

func (x *receiptPlan) apply(change *ReceiptChange) ReceiptStatus {
	p := x.svc.state.PartitionByUUID(change.Partition)
	if p == nil || p.Queue.QueueKey != (state.QueueKey{Tenant: x.tenant, Name: x.req.Queue}) {
		return ReceiptDone // a partition is deleted only when it is empty, or with its queue
	}
	target, found := x.target(p, state.QueueMode)
	if target != x.completing || !change.Complete {
		x.completeAll()
	}
	if found && target.cursor.Parallel(p) {
		return x.applyToJob(target, change)
	}
	if found && target.cursor.IsDone(change.Offset) || slices.Contains(x.offsets, change.Offset) {
		return ReceiptDone
	}
	switch {
	case found && x.holds(target, change):
	case change.Offset < p.Start:
		return ReceiptDone
	default:
		return ReceiptStale
	}
	if change.Complete {
		x.completing, x.offsets = target, append(x.offsets, change.Offset)
		return ReceiptApplied
	}
	return x.setTimeout(target, change)
}

// applyToJob is apply for a cursor that delivers jobs.
func (x *receiptPlan) applyToJob(target *ackTarget, change *ReceiptChange) ReceiptStatus {
	job := target.job(change.Offset)
	known := job.Deliveries > 0 && !change.precedes(job.FirstAt)
	inTime := job.Received && x.inTime(target, job.Lease == change.Lease, job.Leased(x.rec.Timestamp))
	completesLate := x.req.Late && change.Complete
	switch {
	case job.Done || change.Offset < target.Partition.Start:
		return ReceiptDone
	case !known, !inTime && !completesLate:
		return ReceiptStale
	case change.Complete:
		if !x.finishIfCancelled(target, change.Offset, Completed) {
			x.noteJobEnd(target, &job, traffic.Completed)
		}
		job = state.JobState{Done: true}
		x.countCompleted(target, 1)
	default:
		end, allowed := x.newTimeout(change, job.Lease, job.Claimed, job.Until)
		if !allowed {
			return ReceiptTooLong
		}
		job.Until = end
	}
	target.jobs.set(change.Offset, job)
	return ReceiptApplied
}

// holds reports whether a receipt may still be used.
func (x *receiptPlan) holds(target *ackTarget, change *ReceiptChange) bool {
	f := target.cursor.InflightOrZero()
	r := f.Marks.ReceivedAt(change.Offset)
	switch {
	case r.Count == 0, change.precedes(r.First):
		return false
	case x.req.Late && change.Complete:
		return true
	case !target.cursor.HasLease() || change.Offset > f.BatchEnd:
		return false
	}
	return x.inTime(target, f.Lease == change.Lease, x.rec.Timestamp < f.LeaseUntil-r.Early)
}

// inTime is holds, given whether the receipt is that of the last delivery and whether its timeout runs. Under a flow
// policy an ended lease does not begin again, because its place may have been given away (FL21).
func (x *receiptPlan) inTime(target *ackTarget, last, live bool) bool {
	if !x.req.Late {
		return last && live
	}
	mayBeginAgain := last && target.Partition.Queue.Flows[state.QueueMode] == nil
	return live || mayBeginAgain
}

func (x *receiptPlan) completeAll() {
	if len(x.offsets) == 0 {
		return
	}
	target := x.completing
	cur := target.cursor.Clone()
	x.noteEnd(ending{target.Partition.Queue, traffic.Completed, cur.Inflight.Claimed}, len(x.offsets))
	cur.Inflight.Marks = cur.Marks().WithDone(x.offsets...)
	cur.PassMarks()
	switch {
	case cur.Committed >= cur.Inflight.SpanEnd():
		cur.Inflight.EndBatch()
	case cur.HasLease():
		retime(cur.Inflight, queend.NoOffset, 0)
	case cur.Committed > target.cursor.Committed: // the next message must not inherit a retry delay (R9)
		cur = cur.Passed(cur.Committed)
	}
	cur.Normalize()
	target.cursor = cur
	x.countCompleted(target, len(x.offsets))
	x.offsets = x.offsets[:0]
}

func (x *receiptPlan) countCompleted(target *ackTarget, n int) {
	target.done += int64(n)
	target.traffic.AckRequests, target.traffic.AckSuccess = 1, target.done
	x.rec.Totals.AckMessages += uint64(n)
}

func (x *receiptPlan) setTimeout(target *ackTarget, change *ReceiptChange) ReceiptStatus {
	f := target.cursor.Inflight
	end, allowed := x.newTimeout(change, f.Lease, f.Claimed, f.LeaseUntil-f.Marks.ReceivedAt(change.Offset).Early)
	if !allowed {
		return ReceiptTooLong
	}
	target.cursor = target.cursor.Clone()
	retime(target.cursor.Inflight, change.Offset, end)
	return ReceiptApplied
}

// newTimeout returns the end that a change gives to a timeout, which has run from claimed to until so far.
func (x *receiptPlan) newTimeout(change *ReceiptChange, lease queend.ID, claimed, until int64) (end int64, ok bool) {
	seconds := min(max(change.Seconds, 0), maxLeaseSeconds)
	end = x.rec.Timestamp + seconds*state.Second
	// Only whole seconds since the receive count, so that the longest timeout can be set just after it.
	if (end-claimed)/state.Second > x.req.MaxSeconds {
		return 0, false
	}
	if seconds == 0 || end < until {
		x.svc.delivery.NoteCutShort(lease, end)
	}
	if seconds > 0 {
		x.batch.leaseEnd = min(cmp.Or(x.batch.leaseEnd, state.Never), end)
	}
	return end, true
}

// retime ends the timeout of one message, if off names one, at a time. The lease then ends with the last timeout
// in its batch (SQ40).
func retime(f *state.Inflight, off queend.Offset, end int64) {
	all := slices.Clone(f.Marks.ReceivedFrom(0))
	batch := all[:len(all)-len(f.Marks.ReceivedFrom(f.BatchEnd+1))]
	shift := int64(state.Never)
	for i := range batch {
		if batch[i].Offset == off {
			batch[i].Early = f.LeaseUntil - end
		}
		shift = min(shift, batch[i].Early)
	}
	if shift == state.Never { // no message has a timeout, as under the lease of an ordinary pop
		return
	}
	for i := range batch {
		batch[i].Early -= shift
	}
	f.LeaseUntil, f.Marks = f.LeaseUntil-shift, f.Marks.WithReceived(all)
}
