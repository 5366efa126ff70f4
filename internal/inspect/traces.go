package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"unique"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// TraceEntry is a trace to be recorded (docs/rules/rules.md, S8).
type TraceEntry struct {
	PartitionID string // as sent; it need not exist
	TxnID       string
	Data        []byte // JSON, verbatim
	Group       string // "": QueueMode
	EventType   string // "": info
	Names       []string
}

// Trace is a recorded trace.
type Trace struct {
	ID          queend.ID
	PartitionID string
	TxnID       string
	Queue       string // "" if the partition did not exist when the trace was recorded
	Partition   string
	Data        []byte
	Group       string
	Worker      string // the group's lease on the partition at that time, or ""
	EventType   string
	Names       []string
	At          int64 // microseconds
}

// traceOwner is the queue of a trace. The zero value stands for none.
type traceOwner struct{ queue unique.Handle[string] }

func (t *Trace) owner() traceOwner {
	if t.Partition == "" { // "" is a valid name for a queue, but not for a partition
		return traceOwner{}
	}
	return traceOwner{unique.Make(t.Queue)}
}

func (o traceOwner) within(scope queend.Scope) bool {
	return !scope.Limited() || o != traceOwner{} && scope.Allows(o.queue.Value())
}

// A trace is stored as this payload:
//
//	| version u8 = 1 | partition id | txn | queue | partition | group | worker | event type
//	| names: count, each | data: the rest |
//
// Every string is length-prefixed. To change the layout, add a version.
const traceVersion = 1

func encodeTrace(t *Trace) []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 256+len(t.Data))}
	e.Byte(traceVersion)
	for _, s := range t.texts() {
		e.Text(*s)
	}
	e.Uint(uint64(len(t.Names)))
	for _, name := range t.Names {
		e.Text(name)
	}
	return append(e.Buf, t.Data...)
}

func DecodeTrace(t *Trace, raw []byte) error {
	d := codec.Decoder{Buf: raw}
	if v := d.Byte(); d.Err == nil && v != traceVersion {
		d.Fail("unknown version of a trace")
	}
	for _, s := range t.texts() {
		*s = d.Text()
	}
	for range d.Count(1) {
		t.Names = append(t.Names, d.Text())
	}
	t.Data = d.Buf
	return d.Err
}

// IsErased reports whether the message of a trace has lost its content to an erasure (OS42).
func IsErased(m *segment.Message) bool { return len(m.Payload) == 0 }

func (t *Trace) texts() []*string {
	return []*string{&t.PartitionID, &t.TxnID, &t.Queue, &t.Partition, &t.Group, &t.Worker, &t.EventType}
}

// traceAddress is the transaction id under which a message's traces are stored.
func traceAddress(partitionID, txn string) []byte {
	e := codec.Encoder{}
	e.Text(partitionID)
	return append(e.Buf, txn...)
}

// ownID returns the id of the partition for the handle of a job, so that traces are found under either. It leaves any
// other text as it is. The caller holds the lock.
func (svc *Telemetry) ownID(tenant queend.ID, partitionID string) string {
	if id, err := queend.ParseID(partitionID); err == nil {
		if p := svc.state.PartitionByUUID(id); p != nil && p.UUID != id && p.Queue.Tenant == tenant {
			return p.UUID.String()
		}
	}
	return partitionID
}

// RecordTrace works during push maintenance too. An error is a *Refusal or a log failure.
func (svc *Telemetry) RecordTrace(ctx context.Context, tenant queend.ID, in TraceEntry) (queend.ID, error) {
	address := traceAddress(in.PartitionID, in.TxnID)
	if len(address) > produce.MaxTxnBytes {
		return queend.ID{}, engine.Refuse(engine.CodeBadRequest, "partitionId and transactionId are too long")
	}
	tr := Trace{
		PartitionID: in.PartitionID, TxnID: in.TxnID, Data: in.Data, Group: state.OrQueueMode(in.Group),
		EventType: cmp.Or(in.EventType, "info"), Names: in.Names,
	}
	release, err := svc.engine.Admission.Admit(ctx, int64(len(in.Data)+len(address)+64))
	if err != nil {
		return queend.ID{}, err
	}
	defer release()
	var encrypts bool
	svc.engine.Locked(func() {
		address = traceAddress(svc.ownID(tenant, in.PartitionID), in.TxnID)
		q := svc.locate(tenant, &tr)
		encrypts = q != nil && q.Options.EncryptionEnabled
		svc.ensureInternalQueue(tenant, state.TracesQueue, max(svc.engine.Config.TraceRetentionSeconds, 0))
		tr.ID = svc.engine.MintID(svc.engine.Now())
	})
	encrypted, err := svc.protectTrace(encrypts, &tr)
	if err != nil {
		return queend.ID{}, err
	}
	m := &segment.Message{ID: tr.ID, TxnID: address, Payload: encodeTrace(&tr), Encrypted: encrypted}
	var lsn queend.LSN
	var reason string
	svc.engine.Locked(func() {
		lsn, reason = svc.producer.PushInternal(tenant, state.TracesQueue, state.TracesPartition, m)
	})
	if reason != "" {
		return queend.ID{}, engine.Refuse(engine.CodeBadRequest, "trace: "+reason)
	}
	return tr.ID, svc.engine.Await(ctx, lsn)
}

// locate fills in a trace's queue, partition and worker. It returns nil for an unknown partition.
func (svc *Telemetry) locate(tenant queend.ID, tr *Trace) *state.Queue {
	id, err := queend.ParseID(tr.PartitionID)
	if err != nil {
		return nil
	}
	p := svc.state.PartitionByUUID(id)
	if p == nil || p.Queue.Tenant != tenant {
		return nil
	}
	tr.Queue, tr.Partition = p.Queue.Name, p.Name
	if g := p.Queue.Groups[tr.Group]; g != nil {
		if cur := p.Cursors.Find(g.ID); cur.Leased(svc.engine.Now()) {
			tr.Worker = cur.Inflight.Lease.String()
		} else if at, is := state.SplitHandle(id); is {
			if job := cur.Jobs().At(at.Offset); job != nil && job.Leased(svc.engine.Now()) {
				tr.Worker = job.Lease.String()
			}
		}
	}
	return p.Queue
}

// InitTraces applies the configured trace retention, which may have changed since the last run.
func (svc *Telemetry) InitTraces() {
	svc.engine.Locked(func() {
		var queues []*state.Queue
		for _, q := range svc.state.Queues {
			if q.Name == state.TracesQueue {
				queues = append(queues, q)
			}
		}
		slices.SortFunc(queues, state.CompareQueues)
		for _, q := range queues {
			svc.ensureInternalQueue(q.Tenant, state.TracesQueue, max(svc.engine.Config.TraceRetentionSeconds, 0))
		}
	})
}

// tracesPartition returns nil before the tenant's first trace.
func (svc *Telemetry) tracesPartition(tenant queend.ID) *state.Partition {
	return svc.state.PartitionNamed(tenant, state.TracesQueue, state.TracesPartition)
}

// ScanTraces visits a page of a message's traces, oldest first, until visit fails.
func (svc *Telemetry) ScanTraces(ctx context.Context, tenant queend.ID, partitionID, txn string, page store.Page, visit func(*Trace) error) error {
	var p *state.Partition
	var end queend.Offset
	svc.engine.Locked(func() {
		partitionID = svc.ownID(tenant, partitionID)
		if p = svc.tracesPartition(tenant); p != nil {
			end = p.End
		}
	})
	if err := svc.engine.AwaitAll(ctx); err != nil || p == nil {
		return err
	}
	s := traceSearch{partition: p, address: traceAddress(partitionID, txn), end: end}
	for seen := 0; s.next < end && seen < store.PageEnd(page); seen += len(s.found) {
		if ctx.Err() != nil {
			return engine.ErrReadDeadline
		}
		s.found = s.found[:0]
		if err := svc.store.PlanWithLookup(s.step); err != nil {
			return err
		}
		from, to := max(page.Offset-seen, 0), min(store.PageEnd(page)-seen, len(s.found))
		if err := svc.readTraces(ctx, p, s.found[min(from, to):to], visit); err != nil {
			return err
		}
	}
	return nil
}

// traceSearch finds the offsets of one address's traces in steps.
type traceSearch struct {
	partition *state.Partition
	address   []byte
	next, end queend.Offset // the range left to search
	found     []queend.Offset
}

// TraceSearchStep is how many traces a step finds. It is small, because a lookup in the tail
// costs as much as there are traces with that address.
const TraceSearchStep = 16

func (s *traceSearch) step(lookup *store.IDLookup) (ready bool) {
	for s.next < s.end && len(s.found) < TraceSearchStep {
		m, ready := lookup.Find(s.partition, s.address, 0, max(s.next, s.partition.Start), s.end-1)
		switch {
		case !ready:
			return false
		case m.Found:
			s.found, s.next = append(s.found, m.Offset), m.Offset+1
		default:
			s.next = s.end
		}
	}
	return true
}

// readTraces visits the traces at the offsets, except those that are removed or erased and those
// outside the scope of ctx.
func (svc *Telemetry) readTraces(ctx context.Context, p *state.Partition, at []queend.Offset, visit func(*Trace) error) error {
	var stopped error
	scope := engine.ScopeOf(ctx)
	err := store.ReadEach(ctx, svc.scanner, at, func(_ *store.IDLookup, messages *store.MessageLoader, off queend.Offset) (segment.Message, bool, bool) {
		m, found, ready := messages.Get(p, off)
		return m, found && !IsErased(&m), ready
	}, func(m segment.Message) bool {
		if tr, err := svc.traceOf(&m); err != nil {
			stopped = fmt.Errorf("trace %v: %w", m.ID, err)
		} else if tr.owner().within(scope) {
			stopped = visit(&tr)
		}
		return stopped == nil
	})
	return cmp.Or(err, stopped)
}
