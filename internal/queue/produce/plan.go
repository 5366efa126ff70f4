package produce

import (
	"cmp"
	"iter"
	"slices"

	"queend"
	"queend/dedup"
	"queend/internal/disk/codec"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// PushPlan decides the offsets, ids and duplicates of a push under the state lock. Nothing changes
// before commit or Finish, so a plan that needs the disk can be discarded. It points to its items,
// which must not change until then.
type PushPlan struct {
	svc         *Service
	rec         *state.Record
	lookup      *store.IDLookup
	tenant      queend.ID
	producer    []byte
	hasProducer bool
	queues      map[string]*plannedQueue // the destination queues besides firstQueue; usually nil
	firstQueue  plannedQueue             // unused while its opts are nil
	targets     targetSet
	tooLarge    bool      // at least one target exceeds the size limit
	imported    bool      // see AddImported
	refused     error     // why an item has bad options or cannot become a timer, if any
	last        *target   // the target of the previous item, because most requests name one partition
	Size        int       // the expected number of items
	Envelopes   Envelopes // see EncryptAhead
	// Ends, if set, reports whether the record ends a message for all groups, whose id is then free (J11).
	Ends   func(state.Address) bool
	search earlierSearch                 // memory for that of each item
	filed  map[state.Address][]queend.ID // see takeFiled
	texts  []byte                        // buffer for transaction ids made from message ids
}

// plannedQueue is a destination queue. Either it exists (live), or the push creates it.
type plannedQueue struct {
	name     string
	id       queend.QueueID
	live     *state.Queue
	creation *state.QueueSet
	added    bool // creation is already in a record
	frozen   bool // its items must wait
	opts     *state.Options
	pools    map[string]*plannedPool
	jobs     queueJobs // see PushPlan.jobsOf

	first      queend.Offset // see PushPlan.firstOffset
	knowsFirst bool
}

// encryptFor makes a new queue an encrypted one if an item needs that (see MarkConfidential).
func (q *plannedQueue) encryptFor(it *PushItem) {
	if it.confidential && q.creation != nil {
		q.creation.Options.EncryptionEnabled = true
	}
}

// pushOutcome is a result, and whether its id occurred earlier in the same request.
type pushOutcome struct {
	PushResult
	Repeat bool
}

// repeat makes the outcome that of a duplicate of item i of a target.
func (out *pushOutcome) repeat(tg *target, i int) {
	out.Status, out.ID, out.Offset = PushDuplicate, tg.items[i].id, tg.first+queend.Offset(i)
	out.Repeat = true
}

func (svc *Service) NewPushPlan(rec *state.Record, lookup *store.IDLookup, tenant queend.ID, producer *string) *PushPlan {
	p := new(PushPlan)
	p.begin(svc, rec, lookup, tenant, producer)
	return p
}

// begin prepares an empty plan.
func (p *PushPlan) begin(svc *Service, rec *state.Record, lookup *store.IDLookup, tenant queend.ID, producer *string) {
	p.svc, p.rec, p.lookup, p.tenant = svc, rec, lookup, tenant
	if producer != nil {
		p.producer, p.hasProducer = append(p.producer, *producer...), true
	}
}

// Add plans one item. ready is false if its queue is frozen, or the duplicate check needs the disk. That check
// comes first, so a duplicate takes no offset (R80).
func (p *PushPlan) Add(it *PushItem) (out pushOutcome, ready bool) {
	return p.add(p.findTarget(it), it, segment.Hash(it.TxnID))
}

// add is Add, given the item's target and the hash of its TxnID.
func (p *PushPlan) add(tg *target, it *PushItem, hash uint64) (out pushOutcome, ready bool) {
	tg.queue.encryptFor(it)
	out.Queue, out.Offset = it.Queue, queend.NoOffset
	if tg.queue.frozen {
		return out, false
	}
	item := plannedItem{PushItem: it, txn: it.TxnID, hash: hash, id: it.id, payload: it.Payload, encrypted: it.encrypted}
	if it.Options != (MessageOptions{}) {
		p.acceptOptions(&item)
	}
	if item.id.IsZero() {
		tg.minted = p.svc.engine.NextMessageID(tg.minted, p.rec.Timestamp)
		item.id = tg.minted
	}
	if len(item.txn) == 0 {
		item.txn = p.textOf(item.id)
		item.hash = segment.Hash(item.txn)
	}
	out.TxnID = item.txn
	if !tg.noteChoice(it, &out) {
		return out, true
	}
	if it.Replace && p.refused == nil {
		p.refused = p.svc.checkDelayed(tg.queue.live, it, p.rec.Timestamp)
	}
	if len(it.TxnID) > 0 {
		if stop, ready := p.checkID(tg, &item, &out); stop || !ready {
			return out, ready
		}
	}
	if tg.queue.opts.EncryptionEnabled && !item.encrypted {
		if item.payload, item.encrypted, out.Error = p.svc.Protect(true, item.payload, p.Envelopes[it]); out.Error != "" {
			out.Status, out.Partition = PushFailed, ""
			return out, true
		}
	}
	size := len(item.payload) + len(item.txn) + len(it.Headers) + len(p.producer) + MessageOverhead
	if int64(tg.bytes+size) > p.svc.engine.Config.EntryMaxBytes {
		tg.tooLarge, p.tooLarge = true, true
	}
	if tg.tooLarge {
		out.Status, out.Error, out.Partition = PushFailed, ReasonTooLarge, ""
		return out, true
	}
	if it.Delay != nil || p.mustWait(&item) {
		p.addDelayed(tg, &item, size, &out)
		return out, true
	}
	out.Status, out.ID, out.Offset = PushQueued, item.id, tg.first+queend.Offset(len(tg.items))
	tg.append(&item, size)
	if item.earlier != nil {
		p.noteJob(tg, plannedJob{target: tg, index: len(tg.items) - 1})
	}
	return out, true
}

// addAll is Add for every item, and fills in the results. It takes a few items at a time, so that the
// cache misses of their duplicate checks overlap.
func (p *PushPlan) addAll(items []PushItem, results []PushResult) (ready bool) {
	p.Size, ready = len(items), true
	const step = state.PrefetchStep
	for some := range slices.Chunk(items, step) {
		var targets [step]*target
		var hashes [step]uint64
		wanted := make([]uint64, 0, step)
		if q := p.queue(some[0].Queue).live; q != nil && some[0].Partition != some[len(some)-1].Partition {
			p.svc.state.PrefetchByName(q, len(some), func(i int) string { return some[i].Partition })
		}
		for i := range some {
			targets[i], hashes[i] = p.findTarget(&some[i]), segment.Hash(some[i].TxnID)
			if targets[i].mayHave(some[i].TxnID) {
				wanted = append(wanted, dedup.Hash(targets[i].id, hashes[i]))
			}
		}
		p.svc.store.PrefetchIDs(wanted)
		for i := range some {
			out, ok := p.add(targets[i], &some[i], hashes[i])
			results[i], ready = out.PushResult, ready && ok
		}
		results = results[len(some):]
	}
	return ready
}

// textOf formats an id into the plan's shared buffer.
func (p *PushPlan) textOf(id queend.ID) []byte {
	const length = 36
	if cap(p.texts)-len(p.texts) < length {
		p.texts = make([]byte, 0, length*min(max(p.Size, 1), PartItems))
	}
	p.texts = id.Append(p.texts)
	return slices.Clip(p.texts[len(p.texts)-length:])
}

// failTooLarge fails the items that were planned before their partition exceeded the size limit,
// because a push is atomic per partition.
func (p *PushPlan) failTooLarge(items []PushItem, results []PushResult) {
	if !p.tooLarge {
		return
	}
	for i := range items {
		res := &results[i]
		if res.failed() {
			continue
		}
		tg := p.targetOf(&items[i], res)
		repeats := res.Status == PushDuplicate && res.Offset >= tg.first
		if tg.tooLarge && (res.Status == PushQueued || res.Status == PushScheduled || repeats) {
			*res = PushResult{
				Status: PushFailed, TxnID: res.TxnID, Queue: res.Queue, Offset: queend.NoOffset, Error: ReasonTooLarge,
			}
		}
	}
	for _, tg := range p.targets.all {
		if tg.tooLarge {
			tg.items, tg.delayed, tg.bytes = nil, nil, 0
		}
	}
}

// MessageOverhead bounds the bytes that encoding adds to a message.
const MessageOverhead = 64

// inWindow looks an id up in the dedup window of its partition (R80-R83).
func (p *PushPlan) inWindow(tg *target, item *plannedItem, out *pushOutcome) (dup, ready bool) {
	if !tg.mayHave(item.txn) {
		return false, true
	}
	m, ready := p.lookup.FindNew(tg.live, item.txn, item.hash, p.windowStart(tg), 0, tg.live.End-1)
	if !ready || !m.Found {
		return false, ready
	}
	out.Status, out.ID, out.Offset = PushDuplicate, m.ID, m.Offset
	if m.Offset < tg.live.Start {
		out.ID = queend.ID{}
	}
	return true, true
}

// windowStart is the timestamp at which the dedup window begins.
func (p *PushPlan) windowStart(tg *target) int64 {
	return p.rec.Timestamp - tg.queue.opts.DedupWindowSeconds*state.Second
}

// target is findTarget, and also prepares the queue for the item.
func (p *PushPlan) target(it *PushItem) *target {
	tg := p.findTarget(it)
	tg.queue.encryptFor(it)
	return tg
}

// findTarget finds or adds the target of an item.
func (p *PushPlan) findTarget(it *PushItem) *target {
	q := p.queue(it.Queue)
	return p.targetAt(targetKey{q, q.partitionFor(it)})
}

// targetOf returns the target of an item that has been added, without choosing a partition again.
func (p *PushPlan) targetOf(it *PushItem, res *PushResult) *target {
	if res.Status == PushScheduled { // its result names no partition
		return p.findTarget(it)
	}
	return p.targetAt(targetKey{p.queue(it.Queue), cmp.Or(res.Partition, it.Partition, state.DefaultPartition)})
}

// AddressOf returns where an item that Add has queued will be stored.
func (p *PushPlan) AddressOf(it *PushItem, res *PushResult) state.Address {
	return state.Address{Partition: p.targetOf(it, res).id, Offset: res.Offset}
}

func (p *PushPlan) targetAt(key targetKey) *target {
	if p.last != nil && p.last.targetKey == key {
		return p.last
	}
	p.last = p.targets.find(key)
	if p.last == nil {
		p.last = p.addTarget(key)
	}
	return p.last
}

func (p *PushPlan) addTarget(key targetKey) *target {
	tg := p.targets.add(key)
	tg.factor = p.svc.engine.Config.Rand.Uint64() | 1
	if len(p.targets.all) == 1 {
		tg.items = slices.Grow(tg.items, p.Size) // most requests name one partition
	}
	if key.queue.live != nil {
		tg.live = p.svc.state.Partition(key.queue.live, key.name)
	}
	if tg.live != nil {
		tg.id, tg.first = tg.live.ID, tg.live.End
		tg.since = p.windowStart(tg)
	} else {
		tg.id, tg.first = p.svc.state.ReservePartition(p.rec), p.firstOffset(key.queue)
	}
	if key.queue.searchesPools() {
		p.joinPool(tg)
	}
	return tg
}

// firstOffset returns the offset at which the new partitions of a queue begin.
func (p *PushPlan) firstOffset(q *plannedQueue) queend.Offset {
	if !q.knowsFirst {
		q.first, q.knowsFirst = p.svc.engine.FirstOffset(q.live), true
	}
	return q.first
}

// queue finds the queue of an item, or plans its creation.
func (p *PushPlan) queue(name string) *plannedQueue {
	if p.firstQueue.opts != nil && p.firstQueue.name == name {
		return &p.firstQueue
	}
	if q := p.queues[name]; q != nil {
		return q
	}
	q := &p.firstQueue
	if q.opts != nil {
		if p.queues == nil {
			p.queues = map[string]*plannedQueue{}
		}
		q = new(plannedQueue)
		p.queues[name] = q
	}
	q.name, q.live = name, p.svc.state.Queue(p.tenant, name)
	q.frozen = p.lookup.WaitsFor(state.QueueKey{Tenant: p.tenant, Name: name})
	if q.live != nil {
		q.id, q.opts = q.live.ID, &q.live.Options
	} else {
		q.creation = p.svc.engine.AddQueue(p.rec, p.tenant, name)
		q.id, q.opts = q.creation.ID, &q.creation.Options
	}
	return q
}

// Finish adds the plan's events to its record. A queue or partition that gets no message is not
// created.
func (p *PushPlan) Finish() {
	p.rec.Encoder.Grow(p.RecordSize())
	for _, tg := range p.targets.all {
		p.emit(tg)
	}
}

// RecordSize estimates the plan's size in a record. It errs high, except for new queues and the hidden partitions of
// timers.
func (p *PushPlan) RecordSize() int {
	size := 64
	for _, tg := range p.targets.all {
		size += state.PushedBytes(tg.id, tg.first, len(tg.items))
		if tg.meetsEarlier || len(tg.delayed) > 0 {
			size += MessageOverhead
		}
		if tg.live == nil {
			size += MessageOverhead + len(tg.name)
		}
		for i := range tg.items {
			size += p.encodedBytes(&tg.items[i])
		}
		for i := range tg.delayed {
			size += p.encodedBytes(&tg.delayed[i]) + timerBytes(tg)
		}
	}
	return size
}

// encodedBytes bounds an item's encoded size. The bound is tight, because the tail keeps a
// record's whole buffer in memory.
func (p *PushPlan) encodedBytes(it *plannedItem) int {
	size := codec.MessageHead + codec.FramedBytes(it.txn) + codec.FramedBytes(p.producer) + codec.FramedBytes(it.Headers) + codec.FramedBytes(it.payload)
	if !it.TraceID.IsZero() {
		size += len(it.TraceID)
	}
	if it.Options != (MessageOptions{}) {
		size += codec.OptionsBytes
	}
	return size
}

func (p *PushPlan) emit(tg *target) {
	p.emitDelayed(tg)
	if len(tg.items) > 0 {
		p.announce(tg, len(tg.items))
		p.encode(&p.rec.Encoder, tg)
	}
	if tg.meetsEarlier {
		p.emitEarlier(tg)
	}
}

// announce adds all that precedes n encoded messages of a target to the record.
func (p *PushPlan) announce(tg *target, n int) {
	p.create(tg)
	state.AppendPushed(&p.rec.Encoder, tg.id, tg.first, n)
	p.rec.Totals.PushMessages += uint64(n)
}

// create adds the events for a target's queue and partition, if they are new.
func (p *PushPlan) create(tg *target) {
	if tg.queue.creation != nil && !tg.queue.added {
		p.rec.Add(tg.queue.creation)
		p.svc.engine.AddLabelGroups(p.rec, tg.queue.creation)
		tg.queue.added = true
	}
	if tg.live == nil {
		p.rec.AddPartition(&state.PartitionNew{
			ID: tg.id, Queue: tg.queue.id, UUID: p.svc.engine.MintID(p.rec.Timestamp), Name: tg.name, Created: p.rec.Timestamp,
		}, p.firstOffset(tg.queue))
	}
}

// encode appends the messages of a target. It does not need the lock.
func (p *PushPlan) encode(e *codec.Encoder, tg *target) {
	for i := range tg.items {
		it := &tg.items[i]
		var m segment.Message
		p.describe(it, &m)
		codec.AppendMessage(e, &m)
	}
}

// describe fills in the message that an item becomes.
func (p *PushPlan) describe(it *plannedItem, m *segment.Message) {
	m.ID, m.TxnID, m.TraceID, m.Producer, m.HasProducer = it.id, it.txn, it.TraceID, p.producer, p.hasProducer
	m.Headers, m.Encrypted, m.Payload = it.Headers, it.encrypted && !it.byClient, it.payload
	it.options.SetOn(m)
}

// commit writes all partitions in one record, so a thousand partitions cost one append and share
// one sync. A push is atomic only per partition, so it may be split at RecordBytes, unless it comes
// from the spool.
func (p *PushPlan) commit(drained func(*state.Record)) queend.LSN {
	p.rec.Encoder.Grow(min(p.RecordSize(), RecordBytes))
	for _, tg := range p.targets.all {
		if drained == nil && p.rec.Size()+tg.bytes > RecordBytes && !p.rec.Empty() {
			p.svc.engine.Commit(p.rec)
			reserved := *p.rec
			p.rec = p.svc.engine.Begin()
			p.rec.Queues, p.rec.Partitions, p.rec.Groups = reserved.Queues, reserved.Partitions, reserved.Groups
		}
		p.emit(tg)
	}
	if drained != nil {
		drained(p.rec)
	}
	p.CountDelayed()
	defer p.svc.Capacity.MakeRoom()
	return p.svc.engine.Commit(p.rec)
}

// TargetQueues yields the queue of every partition of a committed plan.
func (p *PushPlan) TargetQueues() iter.Seq[*state.Queue] {
	return func(yield func(*state.Queue) bool) {
		for _, tg := range p.targets.all {
			if q := p.svc.state.Queues[tg.queue.id]; q != nil && !yield(q) {
				return
			}
		}
	}
}
