package consume

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// The reasons for a rollback (S4).
const (
	reasonDuplicate   = "duplicate"
	reasonRejectedAck = "rejected_ack"
	reasonBadRequest  = "bad_request"
	reasonTooLarge    = "too_large"
	reasonNameTooLong = "name_too_long"
)

const txnTooLarge = "too large: what a transaction stores must fit into 255 MiB"

// txnUnknown is the error for an ack of an unknown message.
const txnUnknown = "QTXN ack references unknown transactionId; transaction rolled back"

// Transaction applies pushes, acks and riders atomically, in one record, across any queues, groups
// and leases (R110). Acks see the state before the pushes, and those on one cursor settle together. If
// requiredLeases is not empty, it fences the acks that name no lease (R113). producer is the
// subject of the caller's token.
//
// A rollback is an outcome, not an error. An error is a failure of the log, a *Rejection of a rider,
// or a *Refusal, after which nothing has changed unless its code is CodeTimeout.
func (svc *Service) Transaction(ctx context.Context, tenant queend.ID, producer *string, ops []TxnOp, requiredLeases []string, riders Riders) (TxnOutcome, error) {
	x := &transaction{producer: producer, ops: ops, riders: riders, required: map[queend.ID]bool{}}
	for _, lease := range requiredLeases {
		id, _ := queend.ParseID(lease) //nolint:errcheck // a malformed id matches no lease
		x.required[id] = true
	}
	fallback, size, results := x.measure(svc)
	resultBytes, err := measureResults(results, len(requiredLeases) > 0)
	if err != nil {
		return TxnOutcome{}, err
	}
	size += riders.size() + resultBytes
	if size > 0 {
		release, err := svc.engine.Admission.Admit(ctx, size)
		if err != nil {
			return TxnOutcome{}, err
		}
		defer release()
		x.payloads = svc.producer.EncryptAhead(engine.Request, tenant, x.pushedItems)
	}
	x.ackPlan = svc.newAckPlan(tenant, fallback)
	defer x.release()
	x.waitUntil(ctx)
	x.encryptResults(results)
	if err := x.run(ctx); err != nil {
		return TxnOutcome{}, err
	}
	return x.out, svc.engine.Await(ctx, x.lsn)
}

// transaction plans its acks and pushes into the same record.
type transaction struct {
	*ackPlan
	producer *string
	ops      []TxnOp
	riders   Riders
	required map[queend.ID]bool // the required leases; a malformed one is stored as the zero id
	pushes   int
	payloads produce.Envelopes

	out TxnOutcome
	lsn queend.LSN
}

// measure counts the pushes and their bytes, and finds the first error text and the acks with results.
func (x *transaction) measure(svc *Service) (fallback string, size int64, results []*AckItem) {
	for i := range x.ops {
		if it := x.ops[i].Push; it != nil {
			x.pushes++
			size += int64(len(it.Payload) + len(it.TxnID) + len(it.Headers) + 64)
			continue
		}
		fallback = cmp.Or(fallback, x.ops[i].Ack.Error)
		if x.ops[i].Ack.hasResult() {
			results = append(results, x.ops[i].Ack)
		}
	}
	return sharedError(fallback, max(len(x.ops)-x.pushes, 1)), size, results
}

// pushedItems yields the items of the push operations.
func (x *transaction) pushedItems(yield func(*produce.PushItem) bool) {
	for i := range x.ops {
		if it := x.ops[i].Push; it != nil && !yield(it) {
			return
		}
	}
}

func (x *transaction) run(ctx context.Context) error {
	var refused error
	err := x.svc.engine.Plan(func() (done bool) {
		done, refused = x.plan()
		return done || refused != nil
	}, engine.UnlessInBatch(ctx, x.load))
	return cmp.Or(err, refused)
}

// plan commits or rolls back, unless it needs the disk. Acks are checked before pushes, and the
// first rejection gives the reason (R114).
func (x *transaction) plan() (done bool, err error) {
	x.lsn = x.svc.engine.Log.Last()
	if x.pushes > 0 && x.svc.state.Maintenance {
		return false, engine.Refuse(engine.CodeMaintenance, "push maintenance is on: transactions with a push are refused")
	}
	reason, text := x.checkShape()
	if reason == "" {
		if err := x.ensureJobQueues(); err != nil {
			return false, err
		}
	}
	x.begin()
	x.out = TxnOutcome{ID: x.svc.engine.MintID(x.rec.Timestamp), Results: make([]TxnResult, len(x.ops))}
	if reason == "" {
		reason, text = x.planAcks()
	}
	if !x.ready {
		return false, nil
	}
	p := x.svc.producer.NewPushPlan(x.rec, x.lookup, x.tenant, x.producer)
	p.Size, p.Envelopes, p.Ends = x.pushes, x.payloads, x.ends
	if reason == "" {
		reason, text = x.planPushes(p)
	}
	if !x.ready {
		return false, nil
	}
	if reason == "" && x.storedBytes()+p.RecordSize() > engine.MaxAtomicRecord {
		reason, text = reasonTooLarge, txnTooLarge // before the record is allocated
	}
	if reason == "" {
		if reason, text, err = x.fillRecord(p); err != nil || !x.ready {
			return false, err
		}
	}
	if reason != "" {
		x.out.Reason, x.out.Error, x.out.Results = reason, text, nil
		x.lsn = x.svc.engine.CommitWithTime(state.NewRecord(x.rec.Timestamp)) // the reason may be an expired lease
		return true, nil
	}
	x.rec.Totals.Transactions++
	x.rec.Totals.AckMessages += uint64(len(x.ops) - x.pushes)
	x.out.Success = true
	x.lsn = x.commitWhole()
	x.svc.producer.Capacity.MakeRoom()
	p.CountDelayed()
	x.noteTraffic(p)
	return true, nil
}

// ensureJobQueues copies the pushed items only if a queue is missing.
func (x *transaction) ensureJobQueues() error {
	lacksQueue := func(op TxnOp) bool { return op.Push != nil && x.svc.producer.LacksJobQueue(x.tenant, op.Push) }
	if !slices.ContainsFunc(x.ops, lacksQueue) {
		return nil
	}
	var items []produce.PushItem
	for it := range x.pushedItems {
		items = append(items, *it)
	}
	return x.svc.producer.EnsureJobQueues(x.tenant, items)
}

// fillRecord adds the events of the acks, the pushes of p and the riders to the record.
func (x *transaction) fillRecord(p *produce.PushPlan) (reason, text string, err error) {
	x.noteDraining()
	if err := cmp.Or(p.CheckRoom(), p.CheckMemory()); err != nil {
		return "", "", err
	}
	x.finish()
	p.Finish()
	reason, text, err = x.planRiders()
	if reason == "" && x.rec.Size() > engine.MaxAtomicRecord { // now including cursors, queues and groups
		reason, text = reasonTooLarge, txnTooLarge
	}
	return reason, text, err
}

// checkShape makes the checks that need no state.
func (x *transaction) checkShape() (reason, text string) {
	if len(x.ops) == 0 && x.riders.empty() {
		return reasonBadRequest, "QTXN transaction has no operations"
	}
	for i := range x.ops {
		it := x.ops[i].Push
		if it == nil {
			continue
		}
		if err := engine.CheckNames(it.Queue, it.Partition, ""); err != nil {
			return reasonNameTooLong, err.Error()
		}
		if len(it.TxnID) > produce.MaxTxnBytes {
			return reasonBadRequest, "transactionId is longer than 65535 bytes"
		}
	}
	return "", ""
}

// txnCall is a transaction's acks on one cursor.
type txnCall struct {
	target    *ackTarget
	ownsLease bool
	entries   []ackEntry
	at        []int // indexes of the operations
}

// planAcks plans every ack. The first rejected one rolls everything back (R112).
func (x *transaction) planAcks() (reason, text string) {
	if x.pushes == len(x.ops) {
		return "", ""
	}
	results := make([]AckResult, len(x.ops))
	for _, c := range x.group(results) {
		for i, r := range x.settle(c) {
			results[c.at[i]] = r
		}
	}
	if !x.ready {
		return "", ""
	}
	for i := range x.ops {
		if x.ops[i].Push != nil {
			continue
		}
		if text := results[i].Error; text == errUnresolvable {
			return reasonRejectedAck, txnUnknown
		} else if text != "" {
			return reasonRejectedAck, "QTXN " + text + "; transaction rolled back"
		}
		x.out.Results[i] = TxnResult{Success: true, TxnID: x.ops[i].Ack.TxnID, DLQ: results[i].DLQ}
	}
	return "", ""
}

func (x *transaction) settle(c *txnCall) []AckResult {
	if c.target.cursor.Parallel(c.target.Partition) {
		return (&jobAck{ackPlan: x.ackPlan, target: c.target, inTransaction: true, required: x.required}).run(c.entries)
	}
	return x.ackTogether(c.target, c.ownsLease, c.entries)
}

// group groups the acks by cursor, in order of first appearance. It rejects those with an unknown
// partition or group, or a wrong lease.
func (x *transaction) group(results []AckResult) []*txnCall {
	var calls []*txnCall
	found := map[*ackTarget]*txnCall{}
	for i := range x.ops {
		it := x.ops[i].Ack
		if it == nil {
			continue
		}
		p, problem := x.partition(it)
		if p == nil {
			results[i].Error = problem
			continue
		}
		target, known := x.target(p, x.groupOfLease(p.Queue, state.OrQueueMode(x.ops[i].Group), it.Lease))
		if !known {
			results[i].Error = errNoConsumer
			continue
		}
		e := x.entryOf(p, it)
		if results[i].Error, e.ownsLease = x.fence(target, it.Lease); results[i].Error != "" {
			continue
		}
		c := found[target]
		if c == nil {
			c = &txnCall{target: target}
			found[target] = c
			calls = append(calls, c)
		}
		c.ownsLease = c.ownsLease || e.ownsLease
		c.entries, c.at = append(c.entries, e), append(c.at, i)
	}
	return calls
}

// fence checks that an ack's lease is live or, if it names none, that the live lease is among the
// required ones (R113).
func (x *transaction) fence(target *ackTarget, lease string) (refusal string, ownsLease bool) {
	live := target.cursor.Leased(x.rec.Timestamp)
	switch {
	case target.cursor.Parallel(target.Partition): // each job has its own lease
	case lease != "":
		if id, err := queend.ParseID(lease); err == nil && live && target.cursor.Inflight.Lease == id {
			return "", true
		}
		return errBadLease, false
	case len(x.required) > 0:
		if live && x.required[target.cursor.Inflight.Lease] {
			return "", true
		}
		return errBadLease, false
	case target.Partition.Queue.Options.RequireLease:
		return errLeaseRequired, false
	}
	return "", false
}

// ends reports whether the acks end a message for the only active group of its queue.
func (x *transaction) ends(at state.Address) bool {
	return slices.ContainsFunc(x.order, func(target *ackTarget) bool {
		if target.Partition.ID != at.Partition || len(slices.Collect(target.Partition.Queue.ActiveGroups)) > 1 {
			return false
		}
		if target.cursor.Parallel(target.Partition) {
			return target.job(at.Offset).Done
		}
		return target.cursor.IsDone(at.Offset)
	})
}

// planPushes plans every push. An id that is already in the dedup window rolls everything back,
// unless its operation may be dropped. One that is repeated within the transaction does not (R111).
func (x *transaction) planPushes(p *produce.PushPlan) (reason, text string) {
	for i := range x.ops {
		it := x.ops[i].Push
		if it == nil {
			continue
		}
		out, ready := p.Add(it)
		if !ready {
			x.ready = false
			continue
		}
		switch {
		case out.Status == produce.PushFailed && out.Error == produce.ReasonTooLarge:
			return reasonTooLarge, out.Error
		case out.Status == produce.PushFailed:
			return reasonBadRequest, out.Error
		case out.Status == produce.PushDuplicate && !out.Repeat && !x.ops[i].MayDrop:
			return reasonDuplicate, "QDUP transactionId " + string(out.TxnID) + " is already in its partition's window; transaction rolled back"
		}
		x.out.Results[i] = TxnResult{
			Push: true, Success: true, TxnID: out.TxnID, MessageID: out.ID, Queue: it.Queue,
			Duplicate: out.Status == produce.PushDuplicate, Partition: out.Partition,
		}
	}
	return "", ""
}

// TxnOp is one flattened operation of a transaction: a push or an ack.
type TxnOp struct {
	Push  *produce.PushItem
	Ack   *AckItem
	Group string // the group of the ack; "" is QueueMode

	MayDrop bool // the push is left out if it is a duplicate
}

// TxnResult is the result of one operation.
type TxnResult struct {
	Push      bool
	Success   bool
	TxnID     []byte
	MessageID queend.ID
	Queue     string
	Duplicate bool
	DLQ       bool
	Partition string // of a push, if the broker has chosen it (P1)
}

// TxnOutcome is the result of a transaction.
type TxnOutcome struct {
	ID      queend.ID // minted for the call
	Success bool
	Reason  string // "" when committed, otherwise why it was rolled back
	Error   string
	Results []TxnResult
}

// noteTraffic counts a committed transaction on every queue that it touched.
func (x *transaction) noteTraffic(p *produce.PushPlan) {
	queues := map[*state.Queue]bool{}
	for _, target := range x.order {
		queues[target.Partition.Queue] = true
	}
	for q := range p.TargetQueues() {
		queues[q] = true
	}
	for q := range queues {
		x.svc.traffic.Record(q, x.rec.Timestamp, &traffic.Traffic{Transactions: 1})
	}
}
