package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Cycle is one step of a stream processor: changes to its state, its output, and the ack of its
// input. They are stored in one record (ST23).
type Cycle struct {
	Tenant    queend.ID
	Producer  *string   // subject of the caller's token, or nil
	Partition queend.ID // the source partition; it must exist only if there is an ack
	Group     string    // "" is QueueMode
	Pushes    []produce.PushItem
	Ack       *CycleAck // nil: none

	Rows     CycleRows
	RowBytes int64 // what Rows will store, for the write budget
}

// CycleRows is the part of a cycle that changes state. Its methods run under the state lock.
type CycleRows interface {
	// Plan adds the changes to a record. The record may be discarded and Plan called again. An
	// *engine.Rollback refuses the cycle.
	Plan(rec *state.Record) error
	// Yields reports whether a cycle without an ack must be skipped (ST57). leased means that a worker
	// is processing the source partition. It is called at most once.
	Yields(leased bool) bool
	// PlanAck is called after Plan, once the cycle's ack in a group of a queue has been found valid.
	PlanAck(rec *state.Record, queue, group string) error
	// Acked is called when a cycle with an ack has committed. lease is the one that was live, or nil.
	Acked(lease *state.Inflight)
}

// CycleStatus says what became of a cycle.
type CycleStatus uint8

// The values of CycleStatus. Only a committed cycle changes anything.
const (
	_              CycleStatus = iota
	CycleCommitted             // all its parts are durable
	CycleRefused               // a state operation, a push or the ack was rejected (ST44)
	CycleSkipped               // an idle flush that races with another cycle (ST57)
	CycleRepeated              // its ack keeps the lease, and was applied before (ST45)
)

// CycleOutcome is the result of a cycle.
type CycleOutcome struct {
	Status CycleStatus
	Error  string      // why it was refused
	Queue  *string     // the queue of the source partition; nil if that partition does not exist
	Pushes []CyclePush // one for each item, if it committed
}

// CyclePush is the result of one pushed item.
type CyclePush struct {
	produce.PushResult
	Partition queend.ID // zero for a duplicate
	TraceID   queend.ID
}

// Cycle applies a cycle atomically, and returns once the outcome is durable. A refused cycle is an
// outcome, not an error. Errors are those of Transaction, or come from Rows.
func (svc *Service) Cycle(ctx context.Context, c *Cycle) (CycleOutcome, error) {
	x := &cyclePlan{Cycle: c}
	if size := c.RowBytes + c.PushBytes(); size > 0 { // a full disk must not keep a stream from acking
		release, err := svc.engine.Admission.Admit(ctx, size)
		if err != nil {
			return CycleOutcome{}, err
		}
		defer release()
		x.envelopes = svc.producer.EncryptItems(c.Tenant, c.Pushes)
	}
	x.acks = svc.newAckPlan(c.Tenant, "")
	defer x.acks.release()
	x.acks.waitUntil(ctx)
	var failed error
	err := svc.engine.Plan(func() bool {
		failed = x.attempt()
		return x.acks.ready || failed != nil
	}, x.acks.load)
	if err = cmp.Or(err, failed); err == nil {
		err = svc.engine.Await(ctx, x.lsn)
	}
	if err != nil {
		return CycleOutcome{}, err
	}
	svc.CountBatch(&x.acked)
	svc.producer.CountPushes(&x.pushed)
	return x.out, nil
}

// PushBytes estimates the size of the cycle's messages.
func (c *Cycle) PushBytes() (size int64) {
	for i := range c.Pushes {
		size += int64(len(c.Pushes[i].Payload) + len(c.Pushes[i].TxnID) + produce.MessageOverhead)
	}
	return size
}

// cyclePlan plans the parts of a cycle into the record of its ackPlan.
type cyclePlan struct {
	*Cycle
	envelopes produce.Envelopes
	acks      *ackPlan
	source    *state.Partition // nil if the tenant has no such partition

	out    CycleOutcome
	lsn    queend.LSN
	acked  Batch // for the metrics, once the cycle is durable
	pushed produce.Batch
}

// rollback returns the error that refuses a cycle.
func rollback(text string) error { return &engine.Rollback{Text: text} }

// attempt decides the cycle, unless it needs the disk and clears acks.ready.
func (x *cyclePlan) attempt() error {
	a := x.acks
	a.begin()
	x.out, x.source = CycleOutcome{}, nil
	if p := a.svc.state.PartitionByUUID(x.Partition); p != nil && p.Queue.Tenant == x.Tenant {
		x.source, x.out.Queue = p, new(p.Queue.Name)
	}
	status, err := x.plan()
	if refused, ok := errors.AsType[*engine.Rollback](err); ok {
		status, x.out.Error, err = CycleRefused, refused.Text, nil
	}
	if err != nil || !a.ready {
		return err
	}
	x.out.Status = status
	if status != CycleCommitted {
		x.out.Pushes = nil
		x.lsn = a.svc.engine.CommitWithTime(state.NewRecord(a.rec.Timestamp)) // an expired lease may be the reason
	}
	return nil
}

// plan examines the rows, the pushes and the ack in this order (ST25), and commits if nothing
// objects. Its results are valid only if acks.ready is still true.
func (x *cyclePlan) plan() (CycleStatus, error) {
	a, cur := x.acks, x.sourceCursor()
	holdsJobs := x.source != nil && x.source.HoldsJobs()
	if holdsJobs || cur.Jobs() != nil { // P9
		return 0, rollback("a stream cycle " + needsOrder(x.source.Queue, x.source.Name))
	}
	if err := x.Rows.Plan(a.rec); err != nil {
		return 0, err
	}
	pushes, err := x.planPushes()
	if err != nil || !a.ready {
		return 0, err
	}
	var lease *state.Inflight // under which a worker is processing the source partition
	if cur.Leased(a.rec.Timestamp) {
		lease = cur.Inflight
	}
	if x.Ack == nil {
		if x.Rows.Yields(lease != nil) {
			return CycleSkipped, nil
		}
		return CycleCommitted, x.commit(pushes)
	}
	if repeated, err := x.planAck(); err != nil || repeated || !a.ready {
		return CycleRepeated, err
	}
	group := state.OrQueueMode(x.Group)
	if err := x.Rows.PlanAck(a.rec, x.source.Queue.Name, group); err != nil {
		return 0, err
	}
	if err := x.commit(pushes); err != nil {
		return 0, err
	}
	if g := x.source.Queue.Groups[group]; g != nil {
		delivery.Of(g).HasCycled = true
	}
	x.Rows.Acked(lease)
	return CycleCommitted, nil
}

// sourceCursor returns the cursor of the group on the source partition, or nil.
func (x *cyclePlan) sourceCursor() *state.Cursor {
	if x.source == nil {
		return nil
	}
	if g := x.source.Queue.Groups[state.OrQueueMode(x.Group)]; g != nil {
		return x.source.Cursors.Find(g.ID)
	}
	return nil
}

// planPushes plans every push. Unlike in a transaction, a duplicate is only skipped (ST31).
func (x *cyclePlan) planPushes() (*produce.PushPlan, error) {
	a := x.acks
	if len(x.Pushes) > 0 && a.svc.state.Maintenance {
		return nil, engine.Refuse(engine.CodeMaintenance, "push maintenance is on: cycles with a push are refused")
	}
	p := a.svc.producer.NewPushPlan(a.rec, a.lookup, x.Tenant, x.Producer)
	p.Size, p.Envelopes = len(x.Pushes), x.envelopes
	x.out.Pushes = make([]CyclePush, len(x.Pushes))
	for i := range x.Pushes {
		it := &x.Pushes[i]
		if err := engine.CheckNames(it.Queue, it.Partition, ""); err != nil {
			return nil, rollback(fmt.Sprintf("push_items[%d]: %v", i, err))
		}
		if len(it.TxnID) > produce.MaxTxnBytes {
			return nil, rollback(fmt.Sprintf("push_items[%d]: transactionId is longer than 65535 bytes", i))
		}
		out, ready := p.Add(it)
		if out.Status == produce.PushFailed {
			return nil, rollback(fmt.Sprintf("push_items[%d]: %s", i, out.Error))
		}
		a.ready = a.ready && ready
		x.out.Pushes[i] = CyclePush{PushResult: out.PushResult, TraceID: it.TraceID}
	}
	return p, nil
}

// commit writes the record, unless a sink is full or the record too large.
func (x *cyclePlan) commit(pushes *produce.PushPlan) error {
	a := x.acks
	a.noteDraining()
	if err := cmp.Or(pushes.CheckRoom(), pushes.CheckMemory()); err != nil {
		return err
	}
	pushes.Finish()
	if a.rec.Size()+a.storedBytes() > engine.MaxAtomicRecord {
		return rollback("too large: what a cycle stores must fit into 255 MiB")
	}
	a.finish()
	x.count()
	x.lsn = a.commitWhole()
	x.notePartitions()
	a.svc.producer.Capacity.MakeRoom()
	return nil
}

// count makes the cycle one ack request and one push request, if it has these parts (ST50).
func (x *cyclePlan) count() {
	totals := &x.acks.rec.Totals
	if x.Ack != nil {
		x.acked = Batch{ackRequests: 1, ackMessages: uint64(x.Ack.counted())}
		totals.AckRequests++
		totals.AckMessages += x.acked.ackMessages
		if x.Ack.DeadLetter {
			totals.AckFailed++
		}
	}
	if len(x.Pushes) > 0 {
		totals.PushRequests++
		x.pushed = produce.OneRequest(totals.PushMessages)
	}
}

// notePartitions completes the results with the ids of their partitions, which may be new.
func (x *cyclePlan) notePartitions() {
	s := x.acks.svc.state
	for i := range x.Pushes {
		if it, result := &x.Pushes[i], &x.out.Pushes[i]; result.Status == produce.PushQueued {
			name := cmp.Or(result.PushResult.Partition, it.Partition, state.DefaultPartition)
			result.Partition = s.PartitionNamed(x.Tenant, it.Queue, name).UUID
		}
	}
}
