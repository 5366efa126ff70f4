package consume

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// ackPlan plans the acks of a request or transaction under the state lock. It replaces cursors
// with changed copies, so a plan that needs the disk can be discarded. Later items on a cursor see
// the effect of earlier ones.
type ackPlan struct {
	svc      *Service
	tenant   queend.ID
	fallback string // error text for dead letters whose items have none (R30)
	lookup   *store.IDLookup
	messages *store.MessageLoader
	patience store.Patience // of both; see waitUntil
	buffers  *ackBuffers
	counted  bool // an earlier part has added the request to the totals

	leased    leaseSearch
	leaseText string // see parseLease
	parsed    queend.ID

	envelopes map[*byte][]byte // encrypted results, by the first byte of the original

	unread    int   // items that were refused because of the bucket; see runAroundBucket
	unreadErr error // the last of those failures

	questions []filterQuestion        // that load must answer
	matching  map[filterQuestion]bool // the answers

	rec     *state.Record
	ready   bool // false if the plan needs a disk read
	targets map[delivery.GroupPartition]*ackTarget
	order   []*ackTarget
}

// ackTarget is a cursor and the changes planned for it.
type ackTarget struct {
	delivery.GroupPartition
	cursor      *state.Cursor // the cursor with the changes planned so far
	before      *state.Cursor // the stored or implied cursor before the request
	batch       *batchIDs     // ids of the leased batch; nil: not cached
	jobs        jobChanges    // under parallel delivery, in place of changes to cursor
	deadLetters []deadletter.Entry
	outcomes    []outcome.Entry
	attempts    []outcome.Entry
	retried     *deadletter.Failure // the last message that failed and will be redelivered, or nil
	exhausted   int64               // messages that have used up their retries
	done        int64               // accepted items
	byHolder    bool                // the holder of the lease has completed a message
	traffic     traffic.Traffic
	firstChange state.CursorCopy // the memory for cursor
}

// ackEntry is an item being planned. ownsLease means that it names the live lease.
type ackEntry struct {
	item      *AckItem
	ownsLease bool
	refused   string
	at        *queend.Offset // of the message, if the broker itself has made the item
}

// newAckPlan returns a plan that the caller must release.
func (svc *Service) newAckPlan(tenant queend.ID, fallback string) *ackPlan {
	a := &ackPlan{
		svc: svc, tenant: tenant, fallback: fallback, lookup: svc.store.NewLookup(),
		buffers: ackBufferPool.Get().(*ackBuffers), leased: leaseSearch{cache: svc.Batches},
	}
	a.messages = svc.store.NewLoader(&a.patience)
	return a
}

// waitUntil lets the plan wait for the bucket until ctx ends. It needs the bucket only for offloaded messages: for the
// ids of a leased batch that are not cached, for a dead letter, and for a group that starts among them.
func (a *ackPlan) waitUntil(ctx context.Context) {
	a.patience.Context = ctx
	a.lookup.Patience = &a.patience
}

func (a *ackPlan) release() {
	a.lookup.Release()
	for _, target := range a.order {
		a.buffers.targets.put(target)
	}
	a.buffers.release()
}

// ackBuffers is scratch memory, reused for each cursor.
type ackBuffers struct {
	entries  []ackEntry
	items    []settleItem
	verdicts []verdict
	endings  []endings
	targets  spares[ackTarget]
	byCursor map[delivery.GroupPartition]*ackTarget
	calls    map[callKey]int
}

var ackBufferPool = sync.Pool{New: func() any {
	return &ackBuffers{byCursor: map[delivery.GroupPartition]*ackTarget{}, calls: map[callKey]int{}}
}}

// Buffers for more than maxPooledItems items are not pooled.
const maxPooledItems = 1000

func (b *ackBuffers) release() {
	if max(cap(b.entries), cap(b.items), cap(b.verdicts), cap(b.endings), len(b.byCursor),
		len(b.calls)) > maxPooledItems {
		return
	}
	// Pooled buffers must not keep a request alive.
	clear(b.entries[:cap(b.entries)])
	clear(b.items[:cap(b.items)])
	clear(b.verdicts[:cap(b.verdicts)])
	clear(b.endings[:cap(b.endings)])
	clear(b.byCursor)
	clear(b.calls)
	ackBufferPool.Put(b)
}

// begin starts a new attempt. The caller holds the lock.
func (a *ackPlan) begin() {
	a.rec = a.svc.engine.Begin()
	a.ready, a.questions = true, nil
	a.targets, a.order = a.buffers.byCursor, nil
	a.buffers.endings = a.buffers.endings[:0]
	clear(a.targets)
}

// load reads the data that the last attempt lacked, outside the lock.
func (a *ackPlan) load() error {
	if err := store.LoadBoth(a.lookup, a.messages); err != nil {
		return err
	}
	return a.answerQuestions()
}

// finish adds the plan's events to its record, which may still be discarded.
func (a *ackPlan) finish() {
	a.rec.Encoder.Grow(a.storedBytes())
	for _, target := range a.order {
		a.emit(target)
	}
}

func (a *ackPlan) emit(target *ackTarget) {
	if target.cursor == target.before && len(target.jobs.spans) == 0 {
		return
	}
	step := outcome.Step{
		Group: target.Group, Partition: target.Partition, Before: target.before, Kind: outcome.Completed,
		Own: target.outcomes,
	}
	for i := range target.deadLetters {
		_, end := a.svc.deadLetters.File(a.rec, target.Group.Name, target.Partition, &target.deadLetters[i])
		step.Own = append(step.Own, end)
	}
	if target.cursor != target.before {
		step.Cursor = target.cursor
	} else {
		step.Jobs = target.jobEdit()
	}
	outcome.Finish(a.svc.engine, a.rec, &step)
	if len(target.attempts) > 0 {
		outcome.For(a.svc.engine, a.rec, target.Group).Add(target.attempts...)
	}
}

// commitWhole commits the record that finish has filled.
func (a *ackPlan) commitWhole() queend.LSN {
	for _, target := range a.order {
		a.account(target)
	}
	a.countEnds()
	if a.rec.Drains {
		return a.commitDraining()
	}
	return a.svc.engine.CommitWithTime(a.rec) // the record is empty if it has only riders that read
}

// account updates the metrics for a target, once it is certain that its acks will commit.
func (a *ackPlan) account(target *ackTarget) {
	if target.exhausted > 0 {
		a.svc.delivery.NoteExhausted(target.Partition, target.Group, target.exhausted, a.rec.Timestamp)
	}
	if f := target.retried; f != nil {
		delayed := target.cursor.InflightOrZero().NotBefore > 0 || target.job(f.At).Until > a.rec.Timestamp
		a.svc.delivery.NoteFailure(target.Partition, target.Group, f.At, f.Text, delayed)
	}
	group := delivery.Of(target.Group)
	group.HasAcked = group.HasAcked || target.byHolder
	group.AckRate.Add(a.rec.Timestamp, target.done)
	a.svc.traffic.Record(target.Partition.Queue, a.rec.Timestamp, &target.traffic)
}

// storedBytes estimates the size of the plan's dead letters and outcomes in a record, erring high.
func (a *ackPlan) storedBytes() (n int) {
	for _, target := range a.order {
		n += target.storedBytes()
	}
	return n
}

func (target *ackTarget) storedBytes() (n int) {
	for i := range target.deadLetters {
		f := &target.deadLetters[i]
		text := len(f.Text)
		if f.Message.Encrypted || target.Partition.Queue.Options.EncryptionEnabled {
			text += text/3 + 2*encryption.EnvelopeOverhead
		}
		n += len(f.Message.Payload) + len(f.Message.TxnID) + len(f.Message.Headers) + len(f.Message.Producer) + len(target.Group.Name) + text + 2*len(f.LastError) + 3*produce.MessageOverhead
		n += len(f.Message.TxnID) + len(target.Partition.Name) + len(f.Worker) + produce.MessageOverhead // its outcome
	}
	if target.Partition.Queue.Options.OnFailure != "" {
		n += (len(target.deadLetters) + len(target.outcomes)) * outcome.NoticeBytes
	}
	return n + target.outcomeBytes()
}

// commit writes the plan. An ack is atomic only per cursor, so large dead letters of several
// cursors may be spread over several records.
func (a *ackPlan) commit() queend.LSN {
	a.rec.Encoder.Grow(len(a.order) * state.CursorBytes / 2) // most have no lease any more
	for _, target := range a.order {
		size := target.storedBytes()
		if a.rec.Size()+size > produce.RecordBytes && !a.rec.Empty() {
			a.svc.engine.Commit(a.rec)
			a.rec = a.svc.engine.Begin()
		}
		a.rec.Encoder.Grow(size)
		a.emit(target)
		a.account(target)
	}
	a.countEnds()
	return a.svc.engine.CommitWithTime(a.rec)
}

// count adds the request to the totals, except items that arrived already rejected.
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

// parseLease is the function of that name for the items of a request, which mostly share their lease.
func (a *ackPlan) parseLease(text string) queend.ID {
	if text != a.leaseText {
		a.leaseText, a.parsed = text, parseLease(text)
	}
	return a.parsed
}

// partition resolves the partition of an item. Another tenant's partition gets the same error as a missing one.
func (a *ackPlan) partition(it *AckItem) (*state.Partition, string) {
	id, err := queend.ParseID(it.Partition)
	if err != nil {
		return nil, "malformed partitionId"
	}
	var p *state.Partition
	if batch := a.leased.find(a.parseLease(it.Lease), id); batch != nil { // it spares the cache misses of the index
		p = a.svc.state.Partitions.Get(batch.partition)
	} else {
		p = a.svc.state.PartitionByUUID(id)
	}
	if p != nil && p.Queue.Tenant == a.tenant {
		return p, ""
	}
	if a.tenant != state.DefaultTenant {
		return nil, "partition not owned by tenant"
	}
	return nil, "unknown partitionId"
}

// target finds a group's cursor: planned, stored or implied. A group has one on the partitions
// that it has popped or that existed when it registered (R40), and on no others (R33).
func (a *ackPlan) target(p *state.Partition, group string) (*ackTarget, bool) {
	g := p.Queue.Groups[group]
	if g == nil || !g.HasPosition(p) {
		return nil, false
	}
	ref := delivery.GroupPartition{Partition: p, Group: g}
	if target := a.targets[ref]; target != nil {
		return target, true
	}
	pos, exact := delivery.PositionOf(a.lookup, g, p)
	a.ready = a.ready && exact
	target := a.buffers.targets.take()
	target.GroupPartition, target.cursor = ref, pos.CursorFor(g)
	target.before = target.cursor
	if target.cursor.Leased(a.rec.Timestamp) {
		target.batch = a.leased.find(target.cursor.Inflight.Lease, p.UUID)
	}
	a.targets[ref] = target
	a.order = append(a.order, target)
	return target, true
}

// ackTogether applies entries to one cursor at once. ownsLease means that one of them names the live
// lease.
func (a *ackPlan) ackTogether(target *ackTarget, ownsLease bool, entries []ackEntry) []AckResult {
	s := settling{
		cursor: target.cursor, opts: &target.Partition.Queue.Options, now: a.rec.Timestamp, ownsLease: ownsLease, fallback: a.fallback,
		items: slices.Grow(a.buffers.items[:0], len(entries)), scratch: a.buffers.verdicts,
	}
	s.singly = s.opts.AckIndividually && !target.Group.Conflation
	s.countsEach = s.opts.RetryPerMessage && !target.Group.Conflation
	if target.cursor == target.before {
		s.room = &target.firstChange
	}
	s.backoff = a.svc.backoffOf(s.opts)
	s.errorForm = a.svc.errorForm
	for _, e := range entries {
		s.items = append(s.items, settleItem{
			signal: e.item.Signal, text: e.item.Error, delayMS: e.item.DelayMS, refused: e.refused,
			maxFailures: e.item.MaxFailures,
		})
		if e.at != nil {
			s.items[len(s.items)-1].at = *e.at
		} else if e.refused == "" {
			a.resolve(target, e, &s.items[len(s.items)-1])
		}
	}
	if a.svc.state.HasCancels(target.Partition) {
		for i := range s.items {
			a.handBackIfCancelled(target, &s.items[i])
		}
	}
	defer func() { a.buffers.items, a.buffers.verdicts = s.items, s.scratch }()
	if a.ready = a.ready && len(a.questions) == 0; !a.ready {
		return make([]AckResult, len(entries))
	}
	out := s.settle()
	filings, ok := a.collectDeadLetters(target, &s, out.filed)
	if !ok {
		return out.results
	}
	if len(s.gone) > 0 {
		out = s.settle() // the cursor stops at a message that cannot be filed
	}
	if !a.endDelayAtExpiry(target, out.cursor) {
		a.ready = false
		return out.results
	}
	target.cursor, target.retried = out.cursor, cmp.Or(out.retried, target.retried)
	target.exhausted += out.exhausted
	if target.deadLetters == nil {
		target.deadLetters = filings
	} else {
		target.deadLetters = append(target.deadLetters, filings...)
	}
	for i, e := range entries {
		r, at := &out.results[i], s.items[i].at
		if e.ownsLease && e.item.Signal == Completed && r.Success && !r.Noop {
			target.byHolder = true
		}
		if e.item.Signal != Completed && r.Success && target.Partition.Queue.Options.Parallel {
			a.noteAttempt(target, at, new(target.standing(at)), e.item.Signal, e.item.Error)
		}
		switch {
		case r.Dropped:
			a.keepDropped(target, at, e.item)
		case !e.item.hasResult() || !r.Success || r.Noop || r.DLQ:
		case out.cursor.IsDone(at) && new(target.standing(at)).Leased(a.rec.Timestamp): // an ack may name a removed one
			a.keepResult(target, at, e.item)
		}
	}
	target.countAll(s.items, out.results)
	a.noteBatchEnds(target, &s, &out)
	return out.results
}

// collectDeadLetters gets the messages to file. It stops at the first that retention has removed,
// and notes it in s.gone (R31). ok is false if some must be loaded first.
func (a *ackPlan) collectDeadLetters(target *ackTarget, s *settling, filed []deadletter.Failure) (filings []deadletter.Entry, ok bool) {
	filings, ok = slices.Grow(filings, len(filed)), true
	for _, f := range filed {
		m, found, ready := a.messages.Get(target.Partition, f.At)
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

// resolve sets the offset of the message that an item names (R21), or rejects the item.
func (a *ackPlan) resolve(target *ackTarget, e ackEntry, it *settleItem) {
	cur, txn := target.cursor, e.item.TxnID
	since := a.since(target.Partition)
	lo, hi := cur.Committed+1, a.reach(target, e.item.Signal)
	within := since
	if e.ownsLease {
		within = 0 // the ack window does not limit the lease holder
	}
	if only := target.delivered(); only > cur.Committed {
		if at, found := a.findOffset(target, txn, within, only, only); found {
			it.at = at
			return
		}
		if e.item.Signal != Completed || cur.Leased(a.rec.Timestamp) {
			hi = queend.NoOffset // messages that conflation skipped were not delivered
		}
	}
	if e.item.Signal != Completed && !cur.Leased(a.rec.Timestamp) && cur.Inflight != nil {
		lo = max(lo, cur.Inflight.AttemptStart)
	}
	var at queend.Offset
	found := false
	if cur.Leased(a.rec.Timestamp) && lo < cur.Inflight.AttemptStart && cur.Inflight.AttemptStart <= hi {
		// Search the batch first. Messages between the cursor and the batch were removed, so a
		// reused id means the one that was delivered.
		if at, found = a.findPending(target, txn, within, cur.Inflight.AttemptStart, hi); !found {
			within, hi = since, cur.Inflight.AttemptStart-1
		}
	}
	if !found {
		at, found = a.findPending(target, txn, within, lo, hi)
	}
	if !found {
		at, found = a.findOffset(target, txn, since, 0, cur.Committed)
	}
	it.at = at
	if !found || a.filteredOut(target, at) {
		it.refused = errUnresolvable
	}
}

// reach is the last offset that an item may name: the end of the leased batch. Without a lease,
// Completed may name any message, and other signals only the last batch (S20).
func (a *ackPlan) reach(target *ackTarget, signal Signal) queend.Offset {
	switch {
	case target.cursor.Leased(a.rec.Timestamp):
		return target.cursor.Inflight.BatchEnd
	case signal == Completed:
		return target.Partition.End - 1
	case target.cursor.InflightOrZero().Attempts > 0:
		return target.cursor.Inflight.AttemptEnd
	}
	return queend.NoOffset
}

// delivered is the offset last delivered to a conflating group (R71), else NoOffset.
func (target *ackTarget) delivered() queend.Offset {
	if !target.Group.Conflation {
		return queend.NoOffset
	}
	return target.cursor.Inflight.SpanEnd()
}

// since is the start of the ack window, which limits ids outside the caller's lease (R85).
func (a *ackPlan) since(p *state.Partition) int64 {
	return a.rec.Timestamp - state.AckWindow(&p.Queue.Options, a.svc.engine.TxnWindow())
}

// findOffset looks up an id. If that needs the disk, it clears a.ready and reports a match, so
// that the caller stops searching.
func (a *ackPlan) findOffset(target *ackTarget, txn []byte, since int64, lo, hi queend.Offset) (queend.Offset, bool) {
	if lo > hi {
		return queend.NoOffset, false
	}
	if target.batch.covers(since, lo, hi) {
		// A gap may have the id too. That matters only if no pending message has it.
		at, found := target.batch.find(txn, lo, hi)
		firstPending := found && !target.cursor.IsDone(at)
		if target.batch.offsets == nil || firstPending {
			return at, found
		}
	}
	if since > 0 { // the ids of the ack window are on this node (OS21), but a cold run may reach into it
		lo = max(lo, target.Partition.LocalIDs())
	}
	m, ready := a.lookup.Find(target.Partition, txn, since, lo, hi)
	if !ready {
		a.ready = false
		return lo, true
	}
	return m.Offset, m.Found
}

// findPending is findOffset, but for an id that is reused it prefers a message that is not marked as done.
func (a *ackPlan) findPending(target *ackTarget, txn []byte, since int64, lo, hi queend.Offset) (queend.Offset, bool) {
	at, found := a.findOffset(target, txn, since, lo, hi)
	for marks, more := target.cursor.Marks(), found; more && a.ready && marks.IsDone(at); {
		var later queend.Offset
		if later, more = a.findOffset(target, txn, since, marks.Next(at), hi); more {
			at = later
		}
	}
	return at, found
}

func (target *ackTarget) countAll(items []settleItem, results []AckResult) {
	target.traffic.AckRequests++
	skipped := int64(0)
	for i := range results {
		target.count(items[i].signal, &results[i])
		skipped = max(skipped, results[i].Conflated)
	}
	target.traffic.Conflated += skipped
}

func (target *ackTarget) count(signal Signal, result *AckResult) {
	if result.Success {
		target.done++
	}
	if !result.Success || signal == Failed || signal == DLQ {
		target.traffic.AckFailed++
	} else {
		target.traffic.AckSuccess++
	}
}
