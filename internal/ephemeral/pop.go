package ephemeral

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/membudget"
	"queend/internal/state"
)

// PopRequest takes messages from a queue for a group.
type PopRequest struct {
	Tenant    queend.ID
	Queue     string
	Partition string // "": all
	Group     string // "": the group of consumers that name none
	Batch     int    // clamped to the range from 1 to 10,000
	WaitMS    int64  // at most 300,000; 0: do not wait
	AutoAck   bool

	// StillThere, if set, is asked before each attempt, so that a client that has hung up takes no message.
	StillThere func() bool
	// Watch, if set, is called when Pop first has to wait. gone is closed when the client hangs up.
	Watch func() (gone <-chan struct{}, stop func())

	// Context, if set, has the values for a pop that never blocks, and so is given no other context.
	Context context.Context
}

// Message is a delivered message. Its payload must not be changed.
type Message struct {
	ID        string
	Partition string
	Attempts  int64
	Payload   []byte

	seq uint64
}

// Poll is a pop that never blocks. One goroutine at a time calls Next until that is done, or Leave.
type Poll struct {
	svc      *Service
	request  PopRequest
	onWake   func()
	deadline int64
	memory   *membudget.Share

	// The service's lock guards the rest.
	queue     *queue // nil before the first attempt and after the last
	group     *group
	ticket    uint64
	windowEnd int64 // when it stops waiting for a fuller batch; 0 while it has seen no message
	parked    bool
	wakeAt    int64
}

// Pop returns up to a batch of messages. It returns none if its wait ends first, or if its client has gone.
func (svc *Service) Pop(ctx context.Context, req *PopRequest) ([]Message, error) {
	woken := make(chan struct{}, 1)
	p, err := svc.newPoll(ctx, req, func() { engine.Notify(woken) })
	if err != nil {
		return nil, err
	}
	if err := svc.confirmLead(ctx); err != nil {
		return nil, err
	}
	messages, done, err := p.Next()
	var gone <-chan struct{}
	if !done && req.Watch != nil {
		watched, stop := req.Watch()
		defer stop()
		gone = watched
	}
	for !done {
		select {
		case <-woken:
			messages, done, err = p.Next()
		case <-gone:
			p.Leave()
			return nil, nil
		case <-ctx.Done():
			p.Leave()
			return nil, engine.ErrReadDeadline
		}
	}
	if len(messages) == 0 && svc.engine.Replica != nil && svc.engine.Log.Err() == engine.ErrRetired {
		return nil, engine.ErrNotLeader // the rest of the wait belongs at the next leader
	}
	return messages, err
}

// BeginPop begins a pop for an event loop. onWake is called when Next should be called again. It may run on any
// goroutine and with locks held. A cluster member returns ErrMustWait, because it has to confirm its lead.
func (svc *Service) BeginPop(req *PopRequest, onWake func()) (*Poll, error) {
	if svc.engine.Replica != nil {
		return nil, engine.ErrMustWait
	}
	return svc.newPoll(req.Context, req, onWake)
}

func (svc *Service) newPoll(ctx context.Context, req *PopRequest, onWake func()) (*Poll, error) {
	err := cmp.Or(checkName("queue", req.Queue), checkOptionalName("partition", req.Partition),
		checkOptionalName("group", req.Group))
	if err != nil {
		return nil, err
	}
	p := &Poll{svc: svc, request: *req, onWake: onWake, memory: membudget.From(ctx)}
	p.deadline = svc.now() + min(max(req.WaitMS, 0), maxWaitMS)*state.Millisecond
	p.request.Batch = min(max(req.Batch, 1), maxItems)
	p.request.Group = cmp.Or(req.Group, state.QueueMode)
	return p, nil
}

// Next makes one attempt. If done is false, onWake will be called later.
func (p *Poll) Next() (messages []Message, done bool, err error) {
	if there := p.request.StillThere; there != nil && !there() {
		p.Leave()
		return nil, true, nil
	}
	messages, done, err = p.attempt()
	for i := range messages {
		messages[i].ID = p.svc.messageID(messages[i].seq)
	}
	return messages, done, err
}

// Leave ends a pop that is not done. A wake-up that it has not used passes to the next in line.
func (p *Poll) Leave() {
	p.svc.mu.Lock()
	defer p.svc.mu.Unlock()
	p.end(p.svc.now())
}

func (p *Poll) attempt() (messages []Message, done bool, err error) {
	svc := p.svc
	svc.mu.Lock()
	defer svc.mu.Unlock()
	now, err := p.catchUp()
	if err != nil || p.queue.removed {
		p.end(now)
		return nil, true, err
	}
	found, full := p.collect()
	if until := p.waitsUntil(len(found), full, now); until > now {
		svc.park(p, until)
		svc.used(p.queue, now)
		return nil, false, nil
	}
	defer p.end(now)
	affordable := membudget.Afford(p.memory, found, responseBytes)
	if len(affordable) == 0 && len(found) > 0 {
		return nil, true, engine.Refuse(engine.CodeOverloaded, "too many large responses at once")
	}
	messages, err = p.claim(affordable, now)
	return messages, true, err
}

// responseBytes estimates the memory of a response, which is copied once on its way out.
func responseBytes(found []delivery) (n int64) {
	const described = 128 // bytes for each message besides its payload
	for _, d := range found {
		n += 2 * int64(len(d.message.payload)+described)
	}
	return n
}

// catchUp joins the queue, and passes the messages that are too old or that the group has read. It returns the time at
// which that is done. It may release the lock.
func (p *Poll) catchUp() (now int64, err error) {
	for svc := p.svc; ; svc.yield(messagesPerHold) {
		now = svc.now()
		if err := p.join(now); err != nil || p.queue.removed {
			return now, err
		}
		svc.unpark(p)
		svc.expire(p.queue, now)
		if p.queue.oldestExpires() > now && p.queue.passRead(p.group) {
			return now, nil
		}
		svc.used(p.queue, now)
	}
}

// join checks that the pop may go on. At its first attempt it opens the queue and the group (E1, E5).
func (p *Poll) join(now int64) error {
	svc, name := p.svc, p.request.Group
	switch {
	case svc.off:
		return errDisabled
	case p.queue != nil:
		p.queue.rewindIfReset(p.group)
		return nil
	}
	q, err := svc.open(queueKey(p.request.Tenant, p.request.Queue))
	if err != nil {
		return err
	}
	g := q.group(name)
	if g == nil && !svc.fits(groupCost(name), forGroups) {
		svc.used(q, now)
		return svc.errNoMemory()
	}
	if g == nil {
		g = q.addGroup(name, svc.nextSerial())
	}
	p.queue, p.group, p.ticket = q, g, svc.nextSerial()
	q.polls++
	return nil
}

// collect returns what the pop would deliver now, and whether the response can have no more (E13).
func (p *Poll) collect() (found []delivery, full bool) {
	var size int64
	for d := range p.queue.available(p.group, p.request.Partition) {
		if d.message == nil {
			return found, true
		}
		size += int64(len(d.message.payload))
		if len(found) > 0 && size > p.svc.limits.PopMaxBytes {
			return found, true
		}
		found = append(found, d)
		if len(found) == p.request.Batch {
			return found, true
		}
	}
	return found, false
}

// waitsUntil returns when the pop responds unless more messages come. During a window (E14) the messages stay in
// the queue, so that a client that hangs up holds none.
func (p *Poll) waitsUntil(found int, full bool, now int64) int64 {
	switch o := &p.queue.options; {
	case full || p.svc.stopping:
		return now
	case found == 0:
		p.windowEnd = 0
		return p.deadline
	case o.WindowCount > 0 && int64(found) >= o.WindowCount:
		return now
	case o.WindowCount > 0 && o.WindowMS == 0:
		return p.deadline
	default:
		p.windowEnd = cmp.Or(p.windowEnd, now+o.WindowMS*state.Millisecond)
		return min(p.windowEnd, p.deadline)
	}
}

// claim delivers as many of the messages as there is memory for.
func (p *Poll) claim(found []delivery, now int64) ([]Message, error) {
	svc, q, pinned := p.svc, p.queue, p.request.Partition != ""
	messages := make([]Message, 0, len(found))
	for _, d := range found {
		m := d.message
		_, returned := q.delivery(d.group, m)
		if !returned && (pinned || !p.request.AutoAck) && !svc.fits(claimBytes, forLeases) {
			break
		}
		messages = append(messages, Message{Partition: m.partition.name, Attempts: d.attempts + 1, Payload: m.payload, seq: m.seq})
		if !returned {
			q.markRead(d.group, m, pinned)
		}
		switch {
		case !p.request.AutoAck:
			q.setDelivery(delivery{m, d.group, d.attempts + 1, now + q.options.LeaseSeconds*state.Second})
		case returned:
			q.complete(d)
		default:
			q.finish(m)
		}
	}
	if len(messages) == 0 && len(found) > 0 {
		return nil, svc.errNoMemory()
	}
	svc.totals.Delivered += int64(len(messages))
	return messages, nil
}

// end takes the pop off its queue, and wakes the next in line if there are messages for that.
func (p *Poll) end(now int64) {
	svc, q := p.svc, p.queue
	if q == nil {
		return
	}
	svc.unpark(p)
	p.queue = nil
	q.polls--
	if q.removed {
		return
	}
	if next := svc.firstInLine(q, p.request.Partition, p.group); next != nil {
		for range q.available(p.group, p.request.Partition) {
			svc.wake(next)
			break
		}
	}
	svc.used(q, now)
}
