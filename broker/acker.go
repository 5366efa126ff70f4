package broker

import (
	"slices"
	"sync"

	"queend"
)

// ackPlan plans acks into a bundle: those of an ack call, or those of a
// transaction. Several calls on one row see each other's result.
type ackPlan struct {
	svc      *consumeService
	tenant   queend.ID
	fallback string // error text for dead letters whose items have none (R30)
	lookup   *idLookup
	messages *messageLoader
	buffers  *ackBuffers
	counted  bool // an earlier part has added the request to the totals

	rec     *record
	ready   bool // nothing needs the disk
	targets map[groupPartition]*ackTarget
	order   []*ackTarget
}

// ackTarget is a row that acks are planned on.
type ackTarget struct {
	groupPartition
	cursor      *cursor   // as the plan stands
	before      *cursor   // as the state has it, or as the registration implies it
	batch       *batchIDs // of what it was given last; nil: not kept
	deadLetters []deadLetterEntry
	done        int64 // accepted items
	traffic     Traffic
}

// ackEntry is an item on its way: own says that it names the live lease.
type ackEntry struct {
	item    *AckItem
	own     bool
	refused string
}

// newAckPlan returns an acker that must be released.
func (svc *consumeService) newAckPlan(tenant queend.ID, fallback string) *ackPlan {
	return &ackPlan{
		svc: svc, tenant: tenant, fallback: fallback, lookup: svc.store.newLookup(), messages: svc.store.newLoader(),
		buffers: ackBufferPool.Get().(*ackBuffers),
	}
}

func (a *ackPlan) release() {
	a.lookup.release()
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
	a.rec = a.svc.begin()
	a.ready = true
	a.targets, a.order = map[groupPartition]*ackTarget{}, nil
}

// load reads what the last plan needed, outside the lock.
func (a *ackPlan) load() error {
	if err := a.lookup.load(); err != nil {
		return err
	}
	return a.messages.load()
}

// finish adds the events of the plan to the bundle.
func (a *ackPlan) finish() {
	a.rec.encoder.grow(a.deadLetterBytes())
	for _, l := range a.order {
		a.emit(l)
	}
}

func (a *ackPlan) emit(l *ackTarget) {
	if l.cursor != l.before {
		a.rec.add(&cursorSet{partition: l.partition.id, cursor: *l.cursor})
	}
	if l.batch != nil && !l.cursor.leased(a.rec.timestamp) {
		a.svc.batches.Drop(cursorKey{l.partition.id, l.group.id})
	}
	for i := range l.deadLetters {
		a.svc.deadLetters.fileDeadLetter(a.rec, l.group, l.partition, &l.deadLetters[i])
	}
	deliveryOf(l.group).ackRate.add(a.rec.timestamp, l.done)
	a.svc.traffic.recordTraffic(l.partition.queue, a.rec.timestamp, &l.traffic)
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
		text := len(f.text)
		if f.m.Encrypted || l.partition.queue.options.EncryptionEnabled {
			text += text/3 + envelopeOverhead
		}
		n += len(f.m.Payload) + len(f.m.TxnID) + len(f.m.Headers) + len(f.m.Producer) + len(l.group.name) + text + 3*messageOverhead
	}
	return n
}

// commit is finish for an ack, which is atomic for each lane only: large dead letters of
// several lanes are spread over several records.
func (a *ackPlan) commit() queend.LSN {
	for _, l := range a.order {
		size := l.deadLetterBytes()
		if a.rec.size()+size > recordBytes && !a.rec.empty() {
			a.svc.commit(a.rec)
			a.rec = a.svc.begin()
		}
		a.rec.encoder.grow(size)
		a.emit(l)
	}
	return a.svc.commit(a.rec)
}

// count adds the call to the cumulative totals, without what was refused before.
func (a *ackPlan) count(items []AckItem, results []AckResult) {
	if !a.counted {
		a.rec.totals.AckRequests++
	}
	for i := range results {
		if items[i].Refused != "" {
			continue
		}
		a.rec.totals.AckMessages++
		if !results[i].Success || items[i].Signal == Failed || items[i].Signal == DLQ {
			a.rec.totals.AckFailed++
		}
	}
}

// partition finds the partition an item names. Another tenant's is answered
// like one that does not exist.
func (a *ackPlan) partition(public string) (*partition, string) {
	id, err := queend.ParseID(public)
	if err != nil {
		return nil, "malformed partitionId"
	}
	if p := a.svc.state.partitionByUUID(id); p != nil && p.queue.tenant == a.tenant {
		return p, ""
	}
	if a.tenant != DefaultTenant {
		return nil, "partition not owned by tenant"
	}
	return nil, "unknown partitionId"
}

// target finds the row of a group, planned, stored or implied. A group has a
// cursor on a partition once it was delivered from it, and on all that
// existed when it registered (R40); found is false without one (R33).
func (a *ackPlan) target(p *partition, group string) (*ackTarget, bool) {
	g := p.queue.groups[group]
	if g == nil || !g.hasPosition(p) {
		return nil, false
	}
	ref := groupPartition{p, g}
	if l := a.targets[ref]; l != nil {
		return l, true
	}
	l := &ackTarget{groupPartition: ref, cursor: p.cursors.find(g.id)}
	if l.cursor == nil {
		committed, ready := a.svc.store.impliedOffset(g, p, a.lookup)
		a.ready = a.ready && ready
		l.cursor = &cursor{group: g.id, committed: committed}
	}
	l.before = l.cursor
	if l.cursor.leased(a.rec.timestamp) {
		l.batch, _ = a.svc.batches.Get(cursorKey{p.id, g.id})
	}
	a.targets[ref] = l
	a.order = append(a.order, l)
	return l, true
}

// settle settles entries of one lane together; own says that one of them
// names the live lease.
func (a *ackPlan) settle(l *ackTarget, own bool, entries []ackEntry) []AckResult {
	s := settling{
		cursor: l.cursor, opts: &l.partition.queue.options, now: a.rec.timestamp, own: own, fallback: a.fallback,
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
func (a *ackPlan) gather(l *ackTarget, s *settling, filed []failure) (filings []deadLetterEntry, ok bool) {
	filings, ok = slices.Grow(filings, len(filed)), true
	for _, f := range filed {
		m, found, ready := a.messages.get(l.partition, f.at)
		if !ready {
			a.ready, ok = false, false
			continue
		}
		if !found {
			if s.gone == nil {
				s.gone = map[queend.Offset]bool{}
			}
			s.gone[f.at] = true
			break
		}
		filings = append(filings, deadLetterEntry{failure: f, m: m})
	}
	return filings, ok
}

// resolve finds the message an item is about (R21) and notes in it where that
// is, or why it counts for nothing.
func (a *ackPlan) resolve(l *ackTarget, e ackEntry, it *settleItem) {
	cur, txn := l.cursor, e.item.TxnID
	since := a.since(l.partition)
	lo, hi := cur.committed+1, a.reach(l, e.item.Signal)
	within := since
	if e.own {
		within = 0 // an id under one's own lease resolves however old it is
	}
	if only := l.delivered(); only > cur.committed {
		if at, found := a.findOffset(l, txn, within, only, only); found {
			it.at = at
			return
		}
		if e.item.Signal != Completed || cur.leased(a.rec.timestamp) {
			hi = queend.NoOffset // what a conflated batch skipped was not delivered
		}
	}
	if e.item.Signal != Completed && !cur.leased(a.rec.timestamp) && cur.inflight != nil {
		lo = max(lo, cur.inflight.attemptStart)
	}
	var at queend.Offset
	found := false
	if cur.leased(a.rec.timestamp) && lo < cur.inflight.attemptStart && cur.inflight.attemptStart <= hi {
		// What lies between the cursor and the batch was removed before it: an
		// id that was used again means the message that was delivered.
		if at, found = a.findOffset(l, txn, within, cur.inflight.attemptStart, hi); !found {
			within, hi = since, cur.inflight.attemptStart-1
		}
	}
	if !found {
		at, found = a.findOffset(l, txn, within, lo, hi)
	}
	if !found {
		at, found = a.findOffset(l, txn, since, 0, cur.committed)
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
	case l.cursor.leased(a.rec.timestamp):
		return l.cursor.inflight.batchEnd
	case signal == Completed:
		return l.partition.end - 1
	case l.cursor.inflight != nil && l.cursor.inflight.attempts > 0:
		return l.cursor.inflight.attemptEnd
	}
	return queend.NoOffset
}

// delivered is the one message that a conflating group was given last (R71),
// NoOffset for other groups.
func (l *ackTarget) delivered() queend.Offset {
	if !l.group.conflation {
		return queend.NoOffset
	}
	return l.cursor.inflight.spanEnd()
}

// since is how far back an id resolves that is not under the acker's own
// lease (R85).
func (a *ackPlan) since(p *partition) int64 {
	return a.rec.timestamp - ackWindow(&p.queue.options, a.svc.cfg.TxnWindowSeconds*Second)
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
	m, ready := a.lookup.find(l.partition, txn, since, lo, hi)
	if !ready {
		a.ready = false
		return lo, true
	}
	return m.offset, m.found
}

// countAcks counts the items of an ack call on one partition.
func countAcks(t *Traffic, items []settleItem, results []AckResult) {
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
