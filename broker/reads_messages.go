package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"queend"
	"queend/segment"
)

// MessagesQuery chooses messages of a tenant (docs/rules.md, S6). What is left zero
// chooses all.
type MessagesQuery struct {
	Tenant          queend.ID
	Queue           *string // nil: every queue; "" is a name
	Partition       string
	Namespace, Task string
	Status          MessageStatus
	From            int64 // stamp, microseconds, included; 0: an hour before To
	To              int64 // the whole minute it is in belongs to it; 0: now
	Limit           int   // 0 or less: none
	Offset          int   // messages passed over
}

// Message is a retained message with its whereabouts.
type Message struct {
	segment.Message        // payload decrypted where that was possible
	TxnHash         uint64 // of the transaction id
	Queue           string
	Partition       string
	PartitionUUID   queend.ID
	Namespace, Task string
	Status          MessageStatus
	QueueStatus     MessageStatus // as the plain queue sees it; "" when nobody reads it
	ConsumedBy      int           // named groups past the message
	TotalGroups     int           // named groups that read the queue
	LeaseExpires    *int64        // microseconds; nil without a live lease on it
	Segment         queend.FileID // 0: in memory only
	FrameIndex      int64         // within its run, or above the first in memory
	WasEncrypted    bool          // it was decrypted for this read
}

// MessageMode says who reads the queues of an answer.
type MessageMode struct {
	HasQueueMode bool
	Groups       int    // named groups, by distinct names
	Type         string // queue, bus, hybrid or none
}

// MessagesPage is a page of messages, the newest first.
type MessagesPage struct {
	Messages []Message
	Mode     MessageMode
}

// Messages lists retained messages, the newest first. The cost depends on the
// page, not on how much newer or older data there is. A page ends early,
// after at least one message, at Config.PopMaxBytes of payload.
func (svc *queryService) Messages(ctx context.Context, q MessagesQuery) (*MessagesPage, error) {
	queues := svc.scanner.queuesOf(q.Tenant, matchQueues(q.Queue, q.Namespace, q.Task))
	w := &browser{svc: svc, q: &q, skip: max(q.Offset, 0)}
	page := &MessagesPage{Messages: []Message{}}
	svc.locked(func() {
		w.from, w.to = q.bounds(svc.now())
		page.Mode = modeOf(queues)
	})
	if q.Limit <= 0 {
		return page, svc.awaitAll(ctx)
	}
	if err := w.pick(ctx, queues); err != nil {
		return nil, err
	}
	budget := svc.scanner.newPageBudget()
	err := readEach(svc.scanner, w.picked, w.detail, func(m Message) bool {
		m.WasEncrypted = svc.keys.decryptMessage(&m.Message)
		if !budget.fits(len(m.Payload), len(m.TxnID)+len(m.Headers)) {
			return false
		}
		page.Messages = append(page.Messages, m)
		return true
	})
	if err != nil {
		return nil, err
	}
	return page, svc.awaitAll(ctx)
}

// bounds are the stamps the query asks for, the upper one excluded.
func (q *MessagesQuery) bounds(now int64) (from, to int64) {
	to = q.To
	if to == 0 {
		to = now
	}
	from = q.From
	if from == 0 {
		from = to - Hour
	}
	return from, (to/Minute + 1) * Minute
}

// modeOf says who reads the queues.
func modeOf(queues []*queue) MessageMode {
	var m MessageMode
	names := map[string]bool{}
	for _, q := range queues {
		for _, g := range q.groups {
			switch {
			case !g.popped:
			case g.name == QueueMode:
				m.HasQueueMode = true
			default:
				names[g.name] = true
			}
		}
	}
	m.Groups = len(names)
	switch {
	case m.HasQueueMode && m.Groups > 0:
		m.Type = "hybrid"
	case m.HasQueueMode:
		m.Type = "queue"
	case m.Groups > 0:
		m.Type = "bus"
	default:
		m.Type = "none"
	}
	return m
}

// detail reads a message of the page, unless it has been removed meanwhile.
func (w *browser) detail(lookup *idLookup, messages *messageLoader, at picked) (full Message, found, ready bool) {
	if at.p.ordinal < 0 {
		return full, false, true
	}
	m, found, ready := messages.get(at.p, at.off)
	if !ready || !found {
		return full, false, ready
	}
	v, ready := w.statusOf(lookup, at.p)
	if ready {
		full, ready = w.svc.describe(lookup, at.p, &v, m)
	}
	return full, true, ready
}

// describe adds to a message where it is and how far. The caller holds the
// lock.
func (svc *queryService) describe(lookup *idLookup, p *partition, v *statusView, m segment.Message) (full Message, ready bool) {
	full = Message{
		Message: m, TxnHash: segment.Hash(m.TxnID), Queue: p.queue.name, Partition: p.name, PartitionUUID: p.uuid,
		Namespace: p.queue.namespace, Task: p.queue.task, Status: v.status(m.Offset),
	}
	ready = true
	for _, g := range p.queue.groups {
		if !g.popped {
			continue
		}
		s, ok := svc.progressOf(lookup, g, p, svc.now())
		ready = ready && ok
		switch {
		case g.name == QueueMode:
			full.QueueStatus = plainStatus(&s, m.Offset)
		default:
			full.TotalGroups++
			if m.Offset <= s.committed {
				full.ConsumedBy++
			}
		}
	}
	if l := v.lease(m.Offset); l != nil {
		full.LeaseExpires = &l.until
	}
	full.Segment, full.FrameIndex = locateMessage(p, m.Offset)
	return full, ready
}

// plainStatus is the status of a message as the plain queue sees it.
func plainStatus(s *progress, off queend.Offset) MessageStatus {
	switch {
	case off <= s.committed:
		return StatusCompleted
	case s.held.from <= off && off <= s.held.to:
		return StatusProcessing
	}
	return StatusPending
}

// locateMessage says in which file a message is and at which place of its run.
func locateMessage(p *partition, off queend.Offset) (queend.FileID, int64) {
	if i := p.runs().At(off); i < len(p.runs()) {
		return p.runs()[i].File, int64(off - p.runs()[i].First)
	}
	return 0, int64(off - p.flushed)
}

// GroupStanding is how far one group is with one message.
type GroupStanding struct {
	Group        string
	Consumed     bool
	LeaseExpires *int64 // microseconds; nil when no live lease holds the message
}

// MessageDetail is one message with everything known about it.
type MessageDetail struct {
	Message
	Dead    bool   // it has a dead letter
	Error   string // of its newest dead letter, "" without one
	Retries int64  // of its newest dead letter, 0 without one
	Groups  []GroupStanding
	Mode    MessageMode
	Options Options
}

// MessageByAddress finds a retained message by the public id of its partition
// and its transaction id; of several the first. Without it, also when
// retention has removed it, the error is a *Refusal CodeNotFound.
func (svc *queryService) MessageByAddress(ctx context.Context, tenant queend.ID, partitionID string, txn []byte) (*MessageDetail, error) {
	id, err := queend.ParseID(partitionID)
	if err != nil {
		return nil, refuse(CodeNotFound, "Message not found")
	}
	lookup, messages := svc.store.newLookup(), svc.store.newLoader()
	defer lookup.release()
	var d *MessageDetail
	if err := svc.plan(func() (ready bool) {
		d, ready = svc.lookUp(lookup, messages, tenant, id, txn)
		return ready
	}, func() error { return cmp.Or(messages.load(), lookup.load()) }); err != nil {
		return nil, err
	}
	if err := svc.awaitAll(ctx); err != nil {
		return nil, err
	}
	if d == nil {
		return nil, refuse(CodeNotFound, "Message not found")
	}
	d.Error = svc.keys.decryptText(d.Error)
	d.WasEncrypted = svc.keys.decryptMessage(&d.Message.Message)
	return d, nil
}

// lookUp finds and describes a message; nil when there is none.
func (svc *queryService) lookUp(lookup *idLookup, messages *messageLoader, tenant, id queend.ID, txn []byte) (d *MessageDetail, ready bool) {
	p := svc.state.partitionByUUID(id)
	if p == nil || p.queue.tenant != tenant || p.empty() {
		return nil, true
	}
	at, ready := lookup.find(p, txn, beforeAll, p.start, p.end-1)
	if !ready || !at.found {
		return nil, ready
	}
	m, found, ready := messages.get(p, at.offset)
	if !ready || !found {
		return nil, ready
	}
	d = &MessageDetail{Mode: modeOf([]*queue{p.queue}), Options: p.queue.options}
	if ready = svc.deadLetterOf(lookup, messages, p, txn, at.offset, d); !ready {
		return nil, false
	}
	v, ready := svc.statusOf(lookup, p)
	if !ready {
		return nil, false
	}
	if d.Dead {
		v.dead = []address{{p.id, at.offset}}
	}
	if d.Message, ready = svc.describe(lookup, p, &v, m); !ready {
		return nil, false
	}
	ready = svc.groupsOf(lookup, p, at.offset, d)
	return d, ready
}

// deadLetterOf adds what the newest dead letter of the message says.
func (svc *queryService) deadLetterOf(lookup *idLookup, messages *messageLoader, p *partition, txn []byte, off queend.Offset, d *MessageDetail) (ready bool) {
	letters, ready := svc.deadLetters.deadLettersAt(lookup, p, txn)
	if !ready {
		return false
	}
	for _, l := range slices.Backward(letters) {
		if l.offset != off {
			continue
		}
		letter, _, found, ready := svc.deadLetters.readDeadLetter(messages, l)
		if ready && found {
			d.Dead, d.Error, d.Retries = true, letter.Error, letter.RetryCount
		}
		return ready
	}
	return true
}

// groupsOf adds how far every group is with the message.
func (svc *queryService) groupsOf(lookup *idLookup, p *partition, off queend.Offset, d *MessageDetail) (ready bool) {
	now := svc.now()
	for _, name := range slices.Sorted(maps.Keys(p.queue.groups)) {
		g := p.queue.groups[name]
		if !g.popped {
			continue
		}
		s, ready := svc.progressOf(lookup, g, p, now)
		if !ready {
			return false
		}
		one := GroupStanding{Group: name, Consumed: off <= s.committed}
		if s.held.from <= off && off <= s.held.to {
			until := s.cursor.inflight.leaseUntil
			one.LeaseExpires = &until
		}
		d.Groups = append(d.Groups, one)
	}
	return true
}
