package inspect

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// MessagesQuery selects messages of a tenant (docs/rules/rules.md, S6). Empty filters match all.
type MessagesQuery struct {
	Tenant          queend.ID
	Queue           *string // nil: every queue; "" is a name
	Partition       string
	Namespace, Task string
	Status          MessageStatus
	From            int64 // inclusive, microseconds; 0: an hour before To
	To              int64 // inclusive to the end of its minute; 0: now
	Limit           int   // 0 or less: no messages
	Offset          int   // messages to skip
}

// Message is a retained message with its location and status.
type Message struct {
	segment.Message // decrypted if possible
	TxnHash         uint64
	Queue           string
	Partition       string
	PartitionUUID   queend.ID
	Namespace, Task string
	Status          MessageStatus
	QueueStatus     MessageStatus // for the default group; "" if that has not popped
	ReplayedAs      string        // the transaction id of the last replay of its dead letter, or ""
	ConsumedBy      int           // named groups whose position is past the message
	TotalGroups     int           // named groups that read the queue
	LeaseExpires    *int64        // microseconds; nil without a live lease on it
	Segment         queend.FileID // 0: in memory only
	FrameIndex      int64         // index in its run, or in the tail
	WasEncrypted    bool          // it was decrypted for this read

	mayBeUnusual bool
}

// MessageMode describes the groups that read the selected queues.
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
func (svc *Queries) Messages(ctx context.Context, q MessagesQuery) (*MessagesPage, error) {
	queues := svc.scanner.QueuesOf(ctx, q.Tenant, store.MatchQueues(q.Queue, q.Namespace, q.Task))
	w := &pageSearch{svc: svc, query: &q, skip: max(q.Offset, 0)}
	page := &MessagesPage{Messages: []Message{}}
	svc.engine.Locked(func() {
		w.from, w.to = q.bounds(&svc.state.Clock, svc.engine.Now())
		page.Mode = modeOf(queues)
	})
	if q.Limit <= 0 {
		return page, svc.engine.AwaitAll(ctx)
	}
	if err := w.find(ctx, queues); err != nil {
		return nil, err
	}
	budget := svc.scanner.NewPageBudget(ctx)
	err := store.ReadEach(ctx, svc.scanner, w.page, w.detail, func(m Message) bool {
		m.WasEncrypted = svc.engine.Keys.DecryptMessage(&m.Message)
		if !budget.Fits(len(m.Payload), len(m.TxnID)+len(m.Headers)) {
			return false
		}
		page.Messages = append(page.Messages, m)
		return true
	})
	if err == nil {
		err = svc.correctAll(ctx, q.Tenant, "", page.Messages)
	}
	if err != nil {
		return nil, err
	}
	return page, svc.engine.AwaitAll(ctx)
}

// bounds returns the query's time range as [from, to) in steady time.
func (q *MessagesQuery) bounds(clock *state.Clock, now int64) (from, to int64) {
	from = cmp.Or(clock.Steady(q.From), cmp.Or(clock.Steady(q.To), now)-state.Hour)
	if q.To == 0 {
		return from, (now/state.Minute + 1) * state.Minute
	}
	return from, clock.Steady((q.To/state.Minute + 1) * state.Minute)
}

func modeOf(queues []*state.Queue) MessageMode {
	var m MessageMode
	names := map[string]bool{}
	for _, q := range queues {
		for g := range q.ActiveGroups {
			if g.Name == state.QueueMode {
				m.HasQueueMode = true
			} else {
				names[g.Name] = true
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
func (s *pageSearch) detail(lookup *store.IDLookup, messages *store.MessageLoader, at messageRef) (full Message, found, ready bool) {
	if !at.partition.Listed {
		return full, false, true
	}
	m, found, ready := messages.Get(at.partition, at.off)
	if !ready || !found {
		return full, false, ready
	}
	v, ready := s.statusOf(lookup, at.partition)
	if ready {
		full, ready = s.svc.describe(lookup, at.partition, &v, m)
	}
	return full, true, ready
}

// describe adds a message's location and status. The caller holds the lock.
func (svc *Queries) describe(lookup *store.IDLookup, p *state.Partition, v *statusView, m segment.Message) (full Message, ready bool) {
	full = Message{
		Message: m, TxnHash: segment.Hash(m.TxnID), Queue: p.Queue.Name, Partition: p.Name, PartitionUUID: p.UUID,
		Namespace: p.Queue.Namespace, Task: p.Queue.Task, Status: v.status(m.Offset),
		mayBeUnusual: svc.mayBeUnusual(p, m.Offset),
	}
	ready = true
	for g := range p.Queue.ActiveGroups {
		s, ok := progressOf(lookup, g, p, svc.engine.Now())
		ready = ready && ok
		switch {
		case g.Name == state.QueueMode:
			full.QueueStatus = queueModeStatus(&s, m.Offset, v.now)
		default:
			full.TotalGroups++
			if s.IsDone(m.Offset) {
				full.ConsumedBy++
			}
		}
	}
	full.LeaseExpires = v.leaseEnd(m.Offset)
	full.Segment, full.FrameIndex = locateMessage(p, m.Offset)
	return full, ready
}

func queueModeStatus(s *progress, off queend.Offset, now int64) MessageStatus {
	switch {
	case s.IsDone(off):
		return StatusCompleted
	case s.leaseEnd(off, now) != nil:
		return StatusProcessing
	}
	return StatusPending
}

// locateMessage returns a message's file and its index in the run or tail. It gives 0 for an object too, whose number
// is too large for many parsers of JSON.
func locateMessage(p *state.Partition, off queend.Offset) (queend.FileID, int64) {
	runs := p.Stored()
	i := runs.At(off)
	if i == runs.Len() {
		return 0, int64(off - p.Flushed)
	}
	run := runs.Get(i)
	if state.IsObject(run.File) {
		return 0, int64(off - run.First)
	}
	return run.File, int64(off - run.First)
}

// MessageDetail is a message with its dead letter, groups and queue options.
type MessageDetail struct {
	Message
	Dead      bool
	Error     string // of its newest dead letter, "" without one
	LastError string // the LastError of that dead letter, or else the last error of its job
	Retries   int64  // of its newest dead letter, or else the failures of its job
	Groups    []GroupStanding
	Mode      MessageMode
	Options   state.Options
}

// MessageByAddress finds the first retained message with a transaction id in a partition, or the
// one at an offset unless that is NoOffset. If there is none, the error is a *Refusal with CodeNotFound.
func (svc *Queries) MessageByAddress(ctx context.Context, tenant queend.ID, partitionID string, txn []byte, off queend.Offset) (*MessageDetail, error) {
	id, err := queend.ParseID(partitionID)
	if err != nil {
		return nil, engine.Refuse(engine.CodeNotFound, "Message not found")
	}
	lookup := svc.store.NewLookupUntil(ctx)
	defer lookup.Release()
	messages := svc.store.NewLoader(lookup.Patience)
	var d *MessageDetail
	if err := svc.engine.Plan(func() (ready bool) {
		d, ready = svc.findMessage(lookup, messages, tenant, id, txn, off)
		return ready
	}, func() error { return store.LoadBoth(lookup, messages) }); err != nil {
		return nil, err
	}
	if d != nil {
		err = svc.addJobs(ctx, tenant, d)
	}
	if err := cmp.Or(err, svc.engine.AwaitAll(ctx)); err != nil {
		return nil, err
	}
	if d == nil {
		return nil, engine.Refuse(engine.CodeNotFound, "Message not found")
	}
	if err := messages.ReserveCopies(); err != nil {
		return nil, err
	}
	d.Error, d.LastError = svc.engine.Keys.DecryptText(d.Error), svc.engine.Keys.DecryptText(d.LastError)
	d.WasEncrypted = svc.engine.Keys.DecryptMessage(&d.Message.Message)
	return d, nil
}

// findMessage returns nil if there is no such message.
func (svc *Queries) findMessage(lookup *store.IDLookup, messages *store.MessageLoader, tenant, id queend.ID, txn []byte, off queend.Offset) (d *MessageDetail, ready bool) {
	p := svc.state.PartitionByUUID(id)
	if p == nil || p.Queue.Tenant != tenant || p.Empty() {
		return nil, true
	}
	if job, is := state.SplitHandle(id); is && off == queend.NoOffset && p.JobHandle(job.Offset, txn) == id {
		off = job.Offset
	}
	if off == queend.NoOffset {
		at, ready := lookup.Find(p, txn, state.BeforeAll, p.Start, p.End-1)
		if !ready || !at.Found {
			return nil, ready
		}
		off = at.Offset
	}
	m, found, ready := messages.Get(p, off)
	if !ready || !found || !bytes.Equal(m.TxnID, txn) {
		return nil, ready
	}
	d = &MessageDetail{Mode: modeOf([]*state.Queue{p.Queue}), Options: p.Queue.Options}
	letters, ready := lookup.DeadLetters(p, txn)
	letters = slices.DeleteFunc(letters, func(l *state.DeadLetter) bool { return l.Offset != off })
	if !ready || !svc.readNewest(messages, letters, d) {
		return nil, false
	}
	v, ready := svc.statusOf(lookup, p, "", nil)
	if !ready {
		return nil, false
	}
	if d.Dead {
		v.dead = []state.Address{{Partition: p.ID, Offset: off}}
	}
	if d.Message, ready = svc.describe(lookup, p, &v, m); !ready {
		return nil, false
	}
	ready = svc.groupsOf(lookup, p, letters, d)
	return d, ready
}

// readNewest copies the newest of a message's dead letters to d.
func (svc *Queries) readNewest(messages *store.MessageLoader, letters []*state.DeadLetter, d *MessageDetail) (ready bool) {
	if len(letters) == 0 {
		return true
	}
	letter, _, found, ready := svc.deadLetters.Read(messages, letters[len(letters)-1])
	if ready && found {
		d.Dead, d.Error, d.LastError, d.Retries = true, letter.Error, letter.LastError, letter.RetryCount
	}
	return ready
}
