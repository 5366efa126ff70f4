package consume

import (
	"slices"
	"sync"

	"queend"
	"queend/internal/deadletter"
	"queend/internal/delivery"
	"queend/internal/encryption"
	"queend/internal/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/internal/traffic"
)

// ackPlan plans acks into a bundle: those of an ack call, or those of a
// transaction. Several calls on one row see each other's result.
type ackPlan struct {
	svc      *Service
	tenant   queend.ID
	fallback string // error text for dead letters whose items have none (R30)
	lookup   *store.IDLookup
	messages *store.MessageLoader
	buffers  *ackBuffers
	counted  bool // an earlier part has added the request to the totals

	rec     *state.Record
	ready   bool // nothing needs the disk
	targets map[delivery.GroupPartition]*ackTarget
	order   []*ackTarget
}

// ackTarget is a row that acks are planned on.
type ackTarget struct {
	delivery.GroupPartition
	cursor      *state.Cursor // as the plan stands
	before      *state.Cursor // as the state has it, or as the registration implies it
	batch       *batchIDs     // of what it was given last; nil: not kept
	deadLetters []deadletter.Entry
	done        int64 // accepted items
	traffic     traffic.Traffic
}

// ackEntry is an item on its way: own says that it names the live lease.
type ackEntry struct {
	item    *AckItem
	own     bool
	refused string
}

// newAckPlan returns an acker that must be released.
func (svc *Service) newAckPlan(tenant queend.ID, fallback string) *ackPlan {
	return &ackPlan{
		svc: svc, tenant: tenant, fallback: fallback, lookup: svc.store.NewLookup(), messages: svc.store.NewLoader(),
		buffers: ackBufferPool.Get().(*ackBuffers),
	}
}

func (a *ackPlan) release() {
	a.lookup.Release()
	a.buffers.release()
}

// ackBuffers is memory that one lane after the other is settled in.
type ackBuffers struct {
	entries  []ackEntry
	items    []settleItem
	verdicts []verdict
}

var ackBufferPool = sync.Pool{New: func() any { return new(ackBuffers) }}

// maxPooledItems is for how many items room is kept.
const maxPooledItems = 1000

func (r *ackBuffers) release() {
	if cap(r.entries) > maxPooledItems || cap(r.items) > maxPooledItems || cap(r.verdicts) > maxPooledItems {
		return
	}
	// What it points to must not live on in it.
	clear(r.entries[:cap(r.entries)])
	clear(r.items[:cap(r.items)])
	clear(r.verdicts[:cap(r.verdicts)])
	ackBufferPool.Put(r)
}

// begin starts a plan anew, under the lock.
func (a *ackPlan) begin() {
	a.rec = a.svc.Begin()
	a.ready = true
	a.targets, a.order = map[delivery.GroupPartition]*ackTarget{}, nil
}

// load reads what the last plan needed, outside the lock.
func (a *ackPlan) load() error {
	if err := a.lookup.Load(); err != nil {
		return err
	}
	return a.messages.Load()
}

// finish adds the events of the plan to the bundle.
func (a *ackPlan) finish() {
	a.rec.Encoder.Grow(a.deadLetterBytes())
	for _, l := range a.order {
		a.emit(l)
	}
}

func (a *ackPlan) emit(l *ackTarget) {
	if l.cursor != l.before {
		a.rec.Add(&state.CursorSet{Partition: l.Partition.ID, Cursor: *l.cursor})
	}
	if l.batch != nil && !l.cursor.Leased(a.rec.Timestamp) {
		a.svc.Batches.Drop(cursorKey{l.Partition.ID, l.Group.ID})
	}
	for i := range l.deadLetters {
		a.svc.deadLetters.File(a.rec, l.Group, l.Partition, &l.deadLetters[i])
	}
	delivery.Of(l.Group).AckRate.Add(a.rec.Timestamp, l.done)
	a.svc.traffic.Record(l.Partition.Queue, a.rec.Timestamp, &l.traffic)
}

// deadLetterBytes is about what the dead letters of the plan take in a record, and not less.
func (a *ackPlan) deadLetterBytes() (n int) {
	for _, l := range a.order {
		n += l.deadLetterBytes()
	}
	return n
}

func (l *ackTarget) deadLetterBytes() (n int) {
	for i := range l.deadLetters {
		f := &l.deadLetters[i]
		text := len(f.Text)
		if f.Message.Encrypted || l.Partition.Queue.Options.EncryptionEnabled {
			text += text/3 + encryption.EnvelopeOverhead
		}
		n += len(f.Message.Payload) + len(f.Message.TxnID) + len(f.Message.Headers) + len(f.Message.Producer) + len(l.Group.Name) + text + 3*produce.MessageOverhead
	}
	return n
}

// commit is finish for an ack, which is atomic for each lane only: large dead letters of
// several lanes are spread over several records.
func (a *ackPlan) commit() queend.LSN {
	for _, l := range a.order {
		size := l.deadLetterBytes()
		if a.rec.Size()+size > produce.RecordBytes && !a.rec.Empty() {
			a.svc.Commit(a.rec)
			a.rec = a.svc.Begin()
		}
		a.rec.Encoder.Grow(size)
		a.emit(l)
	}
	return a.svc.Commit(a.rec)
}

// count adds the call to the cumulative totals, without what was refused before.
func (a *ackPlan) count(items []AckItem, results []AckResult) {
	if !a.counted {
		a.rec.Totals.AckRequests++
	}
	for i := range results {
		if items[i].Refused != "" {
			continue
		}
		a.rec.Totals.AckMessages++
		if !results[i].Success || items[i].Signal == Failed || items[i].Signal == DLQ {
			a.rec.Totals.AckFailed++
		}
	}
}

// partition finds the partition an item names. Another tenant's is answered
// like one that does not exist.
func (a *ackPlan) partition(public string) (*state.Partition, string) {
	id, err := queend.ParseID(public)
	if err != nil {
		return nil, "malformed partitionId"
	}
	if p := a.svc.State.PartitionByUUID(id); p != nil && p.Queue.Tenant == a.tenant {
		return p, ""
	}
	if a.tenant != state.DefaultTenant {
		return nil, "partition not owned by tenant"
	}
	return nil, "unknown partitionId"
}

// target finds the row of a group, planned, stored or implied. A group has a
// cursor on a partition once it was delivered from it, and on all that
// existed when it registered (R40); found is false without one (R33).
func (a *ackPlan) target(p *state.Partition, group string) (*ackTarget, bool) {
	g := p.Queue.Groups[group]
	if g == nil || !g.HasPosition(p) {
		return nil, false
	}
	ref := delivery.GroupPartition{Partition: p, Group: g}
	if l := a.targets[ref]; l != nil {
		return l, true
	}
	l := &ackTarget{GroupPartition: ref, cursor: p.Cursors.Find(g.ID)}
	if l.cursor == nil {
		committed, ready := a.svc.store.ImpliedOffset(g, p, a.lookup)
		a.ready = a.ready && ready
		l.cursor = &state.Cursor{Group: g.ID, Committed: committed}
	}
	l.before = l.cursor
	if l.cursor.Leased(a.rec.Timestamp) {
		l.batch, _ = a.svc.Batches.Get(cursorKey{p.ID, g.ID})
	}
	a.targets[ref] = l
	a.order = append(a.order, l)
	return l, true
}

// settle settles entries of one lane together; own says that one of them
// names the live lease.
func (a *ackPlan) settle(l *ackTarget, own bool, entries []ackEntry) []AckResult {
	s := settling{
		cursor: l.cursor, opts: &l.Partition.Queue.Options, now: a.rec.Timestamp, own: own, fallback: a.fallback,
		items: slices.Grow(a.buffers.items[:0], len(entries)), scratch: a.buffers.verdicts,
	}
	for _, e := range entries {
		s.items = append(s.items, settleItem{signal: e.item.Signal, text: e.item.Error, delayMS: e.item.DelayMS, refused: e.refused})
		if e.refused == "" {
			a.resolve(l, e, &s.items[len(s.items)-1])
		}
	}
	defer func() { a.buffers.items, a.buffers.verdicts = s.items, s.scratch }()
	if !a.ready {
		return make([]AckResult, len(entries))
	}
	out := s.settle()
	filings, ok := a.gather(l, &s, out.filed)
	if !ok {
		return out.results
	}
	if len(s.gone) > 0 {
		out = s.settle() // what cannot be filed bounds the cursor
	}
	l.cursor = out.cursor
	if l.deadLetters == nil {
		l.deadLetters = filings
	} else {
		l.deadLetters = append(l.deadLetters, filings...)
	}
	countAcks(&l.traffic, s.items, out.results)
	for i := range out.results {
		if out.results[i].Success {
			l.done++
		}
	}
	return out.results
}

// gather fetches the messages to be filed up to the first one that retention
// has taken (R31), which it notes. ok is false when some must be loaded.
func (a *ackPlan) gather(l *ackTarget, s *settling, filed []deadletter.Failure) (filings []deadletter.Entry, ok bool) {
	filings, ok = slices.Grow(filings, len(filed)), true
	for _, f := range filed {
		m, found, ready := a.messages.Get(l.Partition, f.At)
		if !ready {
			a.ready, ok = false, false
			continue
		}
		if !found {
			if s.gone == nil {
				s.gone = map[queend.Offset]bool{}
			}
			s.gone[f.At] = true
			break
		}
		filings = append(filings, deadletter.Entry{Failure: f, Message: m})
	}
	return filings, ok
}

// resolve finds the message an item is about (R21) and notes in it where that
// is, or why it counts for nothing.
func (a *ackPlan) resolve(l *ackTarget, e ackEntry, it *settleItem) {
	cur, txn := l.cursor, e.item.TxnID
	since := a.since(l.Partition)
	lo, hi := cur.Committed+1, a.reach(l, e.item.Signal)
	within := since
	if e.own {
		within = 0 // an id under one's own lease resolves however old it is
	}
	if only := l.delivered(); only > cur.Committed {
		if at, found := a.findOffset(l, txn, within, only, only); found {
			it.at = at
			return
		}
		if e.item.Signal != Completed || cur.Leased(a.rec.Timestamp) {
			hi = queend.NoOffset // what a conflated batch skipped was not delivered
		}
	}
	if e.item.Signal != Completed && !cur.Leased(a.rec.Timestamp) && cur.Inflight != nil {
		lo = max(lo, cur.Inflight.AttemptStart)
	}
	var at queend.Offset
	found := false
	if cur.Leased(a.rec.Timestamp) && lo < cur.Inflight.AttemptStart && cur.Inflight.AttemptStart <= hi {
		// What lies between the cursor and the batch was removed before it: an
		// id that was used again means the message that was delivered.
		if at, found = a.findOffset(l, txn, within, cur.Inflight.AttemptStart, hi); !found {
			within, hi = since, cur.Inflight.AttemptStart-1
		}
	}
	if !found {
		at, found = a.findOffset(l, txn, within, lo, hi)
	}
	if !found {
		at, found = a.findOffset(l, txn, since, 0, cur.Committed)
	}
	it.at = at
	if !found {
		it.refused = errUnresolvable
	}
}

// reach is the last offset an item may name: the end of the live batch; with
// no live lease a completed may name anything and the other words only the
// last delivered span (docs/rules.md, S20).
func (a *ackPlan) reach(l *ackTarget, signal Signal) queend.Offset {
	switch {
	case l.cursor.Leased(a.rec.Timestamp):
		return l.cursor.Inflight.BatchEnd
	case signal == Completed:
		return l.Partition.End - 1
	case l.cursor.Inflight != nil && l.cursor.Inflight.Attempts > 0:
		return l.cursor.Inflight.AttemptEnd
	}
	return queend.NoOffset
}

// delivered is the one message that a conflating group was given last (R71),
// NoOffset for other groups.
func (l *ackTarget) delivered() queend.Offset {
	if !l.Group.Conflation {
		return queend.NoOffset
	}
	return l.cursor.Inflight.SpanEnd()
}

// since is how far back an id resolves that is not under the acker's own
// lease (R85).
func (a *ackPlan) since(p *state.Partition) int64 {
	return a.rec.Timestamp - state.AckWindow(&p.Queue.Options, a.svc.Config.TxnWindowSeconds*state.Second)
}

// findOffset finds an id; when only the disk knows it notes that and says found, so
// that the plan asks no further for this item.
func (a *ackPlan) findOffset(l *ackTarget, txn []byte, since int64, lo, hi queend.Offset) (queend.Offset, bool) {
	if lo > hi {
		return queend.NoOffset, false
	}
	if l.batch.covers(since, lo, hi) {
		return l.batch.find(txn, lo, hi)
	}
	m, ready := a.lookup.Find(l.Partition, txn, since, lo, hi)
	if !ready {
		a.ready = false
		return lo, true
	}
	return m.Offset, m.Found
}

// countAcks counts the items of an ack call on one partition.
func countAcks(t *traffic.Traffic, items []settleItem, results []AckResult) {
	t.AckRequests++
	skipped := int64(0)
	for i := range results {
		if !results[i].Success || items[i].signal == Failed || items[i].signal == DLQ {
			t.AckFailed++
		} else {
			t.AckSuccess++
		}
		skipped = max(skipped, results[i].Conflated)
	}
	t.Conflated += skipped
}
