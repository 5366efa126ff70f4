package broker

import (
	"cmp"
	"iter"
	"slices"

	"queend"
	"queend/segment"
)

// pushPlan plans messages into a bundle. Nothing changes before commit or
// finish: a plan that turns out to need the disk is thrown away. The items
// are read again then, so they must stay as they are.
type pushPlan struct {
	svc         *produceService
	rec         *record
	lookup      *idLookup
	tenant      queend.ID
	producer    []byte
	hasProducer bool
	queues      map[string]*plannedQueue // made with the second queue
	queue1      *plannedQueue
	targets     targetSet
	over        bool    // of one target at least
	last        *target // of the item before: most requests name one partition
	size        int     // items of the request, about
	texts       []byte  // holds the transaction ids that are made from message ids
}

// plannedQueue is a queue that items go to; set is its creation, if it is new.
type plannedQueue struct {
	name  string
	id    queend.QueueID
	live  *queue
	set   *queueSet
	added bool // set is in a bundle
	opts  *Options
}

// pushOutcome is a result and whether it repeats an id of the same request.
type pushOutcome struct {
	PushResult
	repeat bool
}

func (svc *produceService) newPushPlan(rec *record, lookup *idLookup, tenant queend.ID, producer *string) *pushPlan {
	p := &pushPlan{svc: svc, rec: rec, lookup: lookup, tenant: tenant}
	if producer != nil {
		p.producer, p.hasProducer = []byte(*producer), true
	}
	return p
}

// add plans one item; ready is false when the verdict on its id needs the
// disk. The verdict comes before an offset is taken (R80).
func (p *pushPlan) add(it *PushItem) (out pushOutcome, ready bool) {
	tg := p.target(it)
	out.Queue, out.Offset = it.Queue, queend.NoOffset
	item := plannedItem{PushItem: it, txn: it.TxnID, id: it.id, payload: it.Payload, encrypted: it.encrypted}
	if item.id.IsZero() {
		tg.minted = p.svc.nextID(tg.minted, p.rec.timestamp)
		item.id = tg.minted
	}
	if len(item.txn) == 0 {
		item.txn = p.textOf(item.id)
		item.hash = segment.Hash(item.txn)
	} else {
		item.hash = segment.Hash(item.txn)
		if i, known := tg.repeated(&item); known {
			out.PushResult = PushResult{
				Status: PushDuplicate, ID: tg.items[i].id, TxnID: item.txn, Queue: it.Queue, Offset: tg.first + queend.Offset(i),
			}
			out.repeat = true
			return out, true
		}
		var dup bool
		if dup, ready = p.inWindow(tg, &item, &out); !ready || dup {
			return out, ready
		}
	}
	out.TxnID = item.txn
	if tg.q.opts.EncryptionEnabled && !item.encrypted {
		if item.payload, item.encrypted, out.Error = p.svc.protect(true, item.payload); out.Error != "" {
			out.Status = PushFailed
			return out, true
		}
	}
	size := len(item.payload) + len(item.txn) + len(it.Headers) + len(p.producer) + messageOverhead
	if int64(tg.bytes+size) > p.svc.cfg.EntryMaxBytes {
		tg.over, p.over = true, true
	}
	if tg.over {
		out.Status, out.Error = PushFailed, errTooLarge
		return out, true
	}
	out.Status, out.ID, out.Offset = PushQueued, item.id, tg.first+queend.Offset(len(tg.items))
	tg.append(&item, size)
	return out, true
}

// addAll plans items and fills in their results; ready is false when some verdict needs
// the disk.
func (p *pushPlan) addAll(items []PushItem, results []PushResult) (ready bool) {
	p.size, ready = len(items), true
	for i := range items {
		out, ok := p.add(&items[i])
		ready = ready && ok
		results[i] = out.PushResult
	}
	return ready
}

// textOf returns the text of an id, in memory that it shares with the others of the plan.
func (p *pushPlan) textOf(id queend.ID) []byte {
	const length = 36
	if cap(p.texts)-len(p.texts) < length {
		p.texts = make([]byte, 0, length*min(max(p.size, 1), partItems))
	}
	p.texts = id.Append(p.texts)
	return slices.Clip(p.texts[len(p.texts)-length:])
}

// refuseOver fails every item that would have been stored in a partition whose
// items are too large together, also those that were planned before that was
// known: each partition's part of a push is whole or nothing.
func (p *pushPlan) refuseOver(items []PushItem, results []PushResult) {
	if !p.over {
		return
	}
	for i := range items {
		tg, res := p.target(&items[i]), &results[i]
		repeats := res.Status == PushDuplicate && res.Offset >= tg.first
		if tg.over && (res.Status == PushQueued || repeats) {
			*res = PushResult{
				Status: PushFailed, TxnID: res.TxnID, Queue: res.Queue, Offset: queend.NoOffset, Error: errTooLarge,
			}
		}
	}
	for _, tg := range p.targets.all {
		if tg.over {
			tg.items, tg.bytes = nil, 0
		}
	}
}

// messageOverhead bounds what the encoding of a message adds to its parts.
const messageOverhead = 64

// protect returns the form in which a payload is stored, which is encrypted if its queue
// asks for that (R100). A reason says why the payload must not be stored at all.
func (svc *produceService) protect(encrypts bool, payload []byte) (stored []byte, encrypted bool, reason string) {
	switch {
	case !encrypts || svc.keys.allowsPlaintext():
		return payload, false, ""
	case !svc.keys.hasKey:
		return nil, false, errNoKey
	}
	stored, err := svc.keys.encryptPayload(payload)
	if err != nil {
		return nil, false, errEncrypt
	}
	return stored, true, ""
}

// inWindow looks an id up in the dedup window of its partition (R80-R83).
func (p *pushPlan) inWindow(tg *target, item *plannedItem, out *pushOutcome) (dup, ready bool) {
	if tg.live == nil || tg.q.opts.DedupWindowSeconds <= 0 {
		return false, true
	}
	if place, ok := segment.Place(item.txn); ok && place > tg.maxKey {
		return false, true
	}
	m, ready := p.lookup.findNew(tg.live, item.txn, item.hash, p.windowStart(tg), 0, tg.live.end-1)
	if !ready || !m.found {
		return false, ready
	}
	out.PushResult = PushResult{Status: PushDuplicate, ID: m.id, TxnID: item.txn, Queue: out.Queue, Offset: m.offset}
	if m.offset < tg.live.start {
		out.ID = queend.ID{}
	}
	return true, true
}

// windowStart is the stamp from which on ids count as duplicates.
func (p *pushPlan) windowStart(tg *target) int64 {
	return p.rec.timestamp - tg.q.opts.DedupWindowSeconds*Second
}

// target finds the partition of an item, planning what does not exist.
func (p *pushPlan) target(it *PushItem) *target {
	name := cmp.Or(it.Partition, DefaultPartition)
	if tg := p.last; tg != nil && tg.name == name && tg.q.name == it.Queue {
		return tg
	}
	key := targetKey{p.queue(it.Queue), name}
	p.last = p.targets.find(key)
	if p.last == nil {
		p.last = p.plan(key)
	}
	return p.last
}

func (p *pushPlan) plan(key targetKey) *target {
	tg := p.targets.add(key)
	tg.factor = p.svc.cfg.Rand.Uint64() | 1
	if len(p.targets.all) == 1 {
		tg.items = slices.Grow(tg.items, p.size) // most requests name one partition
	}
	if key.q.live != nil {
		tg.live = p.svc.state.partition(key.q.live, key.name)
	}
	if tg.live != nil {
		tg.id, tg.first = tg.live.id, tg.live.end
		tg.maxKey = tg.live.maxSortKey(p.windowStart(tg))
	} else {
		tg.id = p.svc.state.reservePartition(p.rec)
	}
	return tg
}

// queue finds the queue of an item, planning what does not exist. Most
// requests name one.
func (p *pushPlan) queue(name string) *plannedQueue {
	if p.queue1 != nil && p.queue1.name == name {
		return p.queue1
	}
	if q := p.queues[name]; q != nil {
		return q
	}
	q := &plannedQueue{name: name, live: p.svc.state.queue(p.tenant, name)}
	if q.live != nil {
		q.id, q.opts = q.live.id, &q.live.options
	} else {
		q.set = p.svc.addQueue(p.rec, p.tenant, name)
		q.id, q.opts = q.set.id, &q.set.options
	}
	switch {
	case p.queue1 == nil:
		p.queue1 = q
	case p.queues == nil:
		p.queues = map[string]*plannedQueue{name: q}
	default:
		p.queues[name] = q
	}
	return q
}

// finish adds the events of everything planned to the bundle. What got no
// message is not created.
func (p *pushPlan) finish() {
	p.rec.encoder.grow(p.recordSize())
	for _, tg := range p.targets.all {
		p.emit(tg)
	}
}

// grow makes room in the record, so that it is laid out once.
func (p *pushPlan) grow() { p.rec.encoder.grow(min(p.recordSize(), recordBytes)) }

// recordSize is about what the plan takes in a record, and not less.
func (p *pushPlan) recordSize() int {
	size := 64
	for _, tg := range p.targets.all {
		size += messageOverhead
		if tg.live == nil {
			size += messageOverhead + len(tg.name)
		}
		for i := range tg.items {
			size += p.encodedBytes(&tg.items[i])
		}
	}
	return size
}

// encodedBytes bounds what appendMessage makes of an item, closely: a record stays in
// memory, with all its room, as long as its messages are in the tail.
func (p *pushPlan) encodedBytes(it *plannedItem) int {
	size := messageHead + framedBytes(it.txn) + framedBytes(p.producer) + framedBytes(it.Headers) + framedBytes(it.payload)
	if !it.TraceID.IsZero() {
		size += len(it.TraceID)
	}
	return size
}

func (p *pushPlan) emit(tg *target) {
	if len(tg.items) == 0 {
		return
	}
	p.create(tg)
	appendPushed(&p.rec.encoder, tg.id, tg.first, len(tg.items))
	p.encode(&p.rec.encoder, tg)
	p.rec.totals.PushMessages += uint64(len(tg.items))
}

// create adds the events that make the queue and the partition of a target, if they are new.
func (p *pushPlan) create(tg *target) {
	if tg.q.set != nil && !tg.q.added {
		p.rec.add(tg.q.set)
		p.svc.addLabelGroups(p.rec, tg.q.set)
		tg.q.added = true
	}
	if tg.live == nil {
		p.rec.add(&partitionNew{
			id: tg.id, queue: tg.q.id, uuid: p.svc.newID(p.rec.timestamp), name: tg.name, created: p.rec.timestamp,
		})
	}
}

// encode appends the messages of a target. It does not need the lock.
func (p *pushPlan) encode(e *encoder, tg *target) {
	for i := range tg.items {
		it := &tg.items[i]
		appendMessage(e, &segment.Message{
			ID: it.id, TxnID: it.txn, TraceID: it.TraceID, Producer: p.producer, HasProducer: p.hasProducer,
			Headers: it.Headers, Encrypted: it.encrypted && !it.byClient, Payload: it.payload,
		})
	}
}

// commit is finish for a push, which is atomic per partition only: a very
// large one is spread over several records.
func (p *pushPlan) commit(drained *spoolDrained) queend.LSN {
	p.grow()
	for _, tg := range p.targets.all {
		if p.rec.size()+tg.bytes > recordBytes && !p.rec.empty() {
			p.svc.commit(p.rec)
			reserved := *p.rec
			p.rec = p.svc.begin()
			p.rec.queues, p.rec.partitions, p.rec.groups = reserved.queues, reserved.partitions, reserved.groups
		}
		p.emit(tg)
	}
	if drained != nil {
		p.rec.add(drained)
	}
	return p.svc.commit(p.rec)
}

// targetQueues yields the queue of every partition of a committed plan.
func (p *pushPlan) targetQueues() iter.Seq[*queue] {
	return func(yield func(*queue) bool) {
		for _, tg := range p.targets.all {
			if q := p.svc.state.queues[tg.q.id]; q != nil && !yield(q) {
				return
			}
		}
	}
}
