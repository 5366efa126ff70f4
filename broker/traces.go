package broker

import (
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/segment"
)

// TraceEntry is a trace to be recorded (docs/rules.md, S8).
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
	Queue       string // of the partition when the trace was recorded, "" when it did not exist
	Partition   string
	Data        []byte
	Group       string
	Worker      string // live lease of the group on the partition then, "" without one
	EventType   string
	Names       []string
	At          int64 // microseconds
}

// A trace as the payload of its message:
//
//	| version u8 = 1 | partition id | txn | queue | partition | group | worker | event type
//	| names: count, each | data: the rest |
//
// All but the data with their length in front. Versions are on disk: add,
// never change.
const traceVersion = 1

func encodeTrace(t *Trace) []byte {
	e := encoder{buf: make([]byte, 0, 256+len(t.Data))}
	e.byte(traceVersion)
	for _, s := range t.texts() {
		e.text(*s)
	}
	e.uint(uint64(len(t.Names)))
	for _, name := range t.Names {
		e.text(name)
	}
	return append(e.buf, t.Data...)
}

func decodeTrace(t *Trace, raw []byte) error {
	d := decoder{buf: raw}
	if v := d.byte(); d.err == nil && v != traceVersion {
		d.fail("unknown version of a trace")
	}
	for _, s := range t.texts() {
		*s = d.text()
	}
	for range d.count(1) {
		t.Names = append(t.Names, d.text())
	}
	t.Data = d.buf
	return d.err
}

func (t *Trace) texts() []*string {
	return []*string{&t.PartitionID, &t.TxnID, &t.Queue, &t.Partition, &t.Group, &t.Worker, &t.EventType}
}

// traceAddress is the transaction id of the traces of a message.
func traceAddress(partitionID, txn string) []byte {
	e := encoder{}
	e.text(partitionID)
	return append(e.buf, txn...)
}

// RecordTrace records a trace, also in push maintenance. Errors are a
// *Refusal or a failure of the log.
func (svc *telemetryService) RecordTrace(ctx context.Context, tenant queend.ID, in TraceEntry) (queend.ID, error) {
	address := traceAddress(in.PartitionID, in.TxnID)
	if len(address) > maxTxnBytes {
		return queend.ID{}, refuse(CodeBadRequest, "partitionId and transactionId are too long")
	}
	tr := Trace{
		PartitionID: in.PartitionID, TxnID: in.TxnID, Data: in.Data, Group: cmp.Or(in.Group, QueueMode),
		EventType: cmp.Or(in.EventType, "info"), Names: in.Names,
	}
	release, err := svc.admit(ctx, int64(len(in.Data)+len(address)+64))
	if err != nil {
		return queend.ID{}, err
	}
	defer release()
	var encrypts bool
	svc.locked(func() {
		q := svc.locate(tenant, &tr)
		encrypts = q != nil && q.options.EncryptionEnabled
		svc.ensureInternalQueue(tenant, tracesQueue, max(svc.cfg.TraceRetentionSeconds, 0))
		tr.ID = svc.newID(svc.now())
	})
	encrypted, err := svc.protectTrace(encrypts, &tr)
	if err != nil {
		return queend.ID{}, err
	}
	m := &segment.Message{ID: tr.ID, TxnID: address, Payload: encodeTrace(&tr), Encrypted: encrypted}
	var lsn queend.LSN
	var reason string
	svc.locked(func() { lsn, reason = svc.producer.pushInternal(tenant, tracesQueue, tracesPartition, m) })
	if reason != "" {
		return queend.ID{}, refuse(CodeBadRequest, "trace: "+reason)
	}
	return tr.ID, svc.await(ctx, lsn)
}

// locate adds what is known of the partition and the group of a trace, and
// returns the queue; nil when the partition does not exist.
func (svc *telemetryService) locate(tenant queend.ID, tr *Trace) *queue {
	id, err := queend.ParseID(tr.PartitionID)
	if err != nil {
		return nil
	}
	p := svc.state.partitionByUUID(id)
	if p == nil || p.queue.tenant != tenant {
		return nil
	}
	tr.Queue, tr.Partition = p.queue.name, p.name
	if g := p.queue.groups[tr.Group]; g != nil {
		if cur := p.cursors.find(g.id); cur.leased(svc.now()) {
			tr.Worker = cur.inflight.lease.String()
		}
	}
	return p.queue
}

// ensureInternalQueue makes a queue of the broker's own, or brings its retention to so
// many seconds; 0 is for ever.
func (svc *telemetryService) ensureInternalQueue(tenant queend.ID, name string, keep int64) {
	q := svc.state.queue(tenant, name)
	if q != nil && q.options.MaxWaitTimeSeconds == keep {
		return
	}
	rec := svc.begin()
	var ev *queueSet
	if q != nil {
		ev = q.event()
	} else {
		ev = svc.addQueue(rec, tenant, name)
		ev.namespace, ev.task, ev.options = "", "", DefaultOptions()
		ev.options.DedupWindowSeconds = 0
	}
	ev.options.MaxWaitTimeSeconds = keep
	rec.add(ev)
	svc.commit(rec)
}

// initTraces brings the retention of recorded traces to the configuration,
// which may have changed since the last run.
func (svc *telemetryService) initTraces() {
	svc.locked(func() {
		var tenants []queend.ID
		for _, q := range svc.state.queues {
			if q.name == tracesQueue {
				tenants = append(tenants, q.tenant)
			}
		}
		for _, tenant := range tenants {
			svc.ensureInternalQueue(tenant, tracesQueue, max(svc.cfg.TraceRetentionSeconds, 0))
		}
	})
}

// tracesOf returns where the traces of a tenant are, nil before the first.
func (svc *telemetryService) tracesOf(tenant queend.ID) *partition {
	if q := svc.state.queue(tenant, tracesQueue); q != nil {
		return svc.state.partition(q, tracesPartition)
	}
	return nil
}

// ScanTraces is TracesOf in bounded memory, for a page. visit ends it by returning an error.
func (svc *telemetryService) ScanTraces(ctx context.Context, tenant queend.ID, partitionID, txn string, page Page, visit func(*Trace) error) error {
	var p *partition
	var end queend.Offset
	svc.locked(func() {
		if p = svc.tracesOf(tenant); p != nil {
			end = p.end
		}
	})
	if err := svc.awaitAll(ctx); err != nil || p == nil {
		return err
	}
	s := traceSearch{p: p, address: traceAddress(partitionID, txn), end: end}
	for seen := 0; s.next < end && seen < pageEnd(page); seen += len(s.found) {
		if ctx.Err() != nil {
			return errDeadline
		}
		s.found = s.found[:0]
		if err := svc.store.planWithLookup(s.step); err != nil {
			return err
		}
		from, to := max(page.Offset-seen, 0), min(pageEnd(page)-seen, len(s.found))
		if err := svc.readTraces(p, s.found[min(from, to):to], visit); err != nil {
			return err
		}
	}
	return nil
}

// traceSearch finds the offsets of the traces of one address, some at a time.
type traceSearch struct {
	p         *partition
	address   []byte
	next, end queend.Offset // what is left to search
	found     []queend.Offset
}

// traceSearchStep is how many traces a step finds. It is small, because a lookup in the tail
// costs as much as there are traces with that address.
const traceSearchStep = 16

func (s *traceSearch) step(lookup *idLookup) (ready bool) {
	for s.next < s.end && len(s.found) < traceSearchStep {
		m, ready := lookup.find(s.p, s.address, 0, max(s.next, s.p.start), s.end-1)
		switch {
		case !ready:
			return false
		case m.found:
			s.found, s.next = append(s.found, m.offset), m.offset+1
		default:
			s.next = s.end
		}
	}
	return true
}

// readTraces shows visit the traces at some offsets, in that order; what retention
// has removed meanwhile is left out.
func (svc *telemetryService) readTraces(p *partition, at []queend.Offset, visit func(*Trace) error) error {
	var stopped error
	err := readEach(svc.scanner, at, func(_ *idLookup, messages *messageLoader, off queend.Offset) (segment.Message, bool, bool) {
		return messages.get(p, off)
	}, func(m segment.Message) bool {
		if tr, err := svc.traceOf(&m); err != nil {
			stopped = fmt.Errorf("trace %v: %w", m.ID, err)
		} else {
			stopped = visit(&tr)
		}
		return stopped == nil
	})
	return cmp.Or(err, stopped)
}
