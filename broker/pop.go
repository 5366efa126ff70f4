package broker

import (
	"context"
	"slices"

	"queend"
	"queend/sched"
)

// maxPopPartitions bounds how many partitions one pop may claim (docs/rules.md, S4).
const maxPopPartitions = 64

// defaultPopBatch is the batch of a pop that names none.
const defaultPopBatch = 200

// maxPopBatch caps the batch of a pop. What an answer holds besides payloads is
// bounded only by the number of its messages, and so is what acks them.
const maxPopBatch = 100_000

// maxPopTimeoutMS caps a long poll.
const maxPopTimeoutMS = 60000

// popper is one pop on its way: look, read what is on disk, claim, or park
// and look again.
type popper struct {
	b     *Broker
	ctx   context.Context
	r     *PopRequest
	f     *finder
	heads *fetcher // messages at their delivery limit (A3)

	hangup  <-chan struct{} // closed when the client hangs up; nil before it is watched
	unwatch func()
	rouse   func() // tells a turn to look again; nil outside of turns

	w       *waiter
	due     int64 // microseconds: answer empty then
	look    int64 // the first look, for minPopWaitTime
	slept   bool  // was parked on an empty queue: served at once (R52)
	filled  bool  // waited, or waits, for its batch to fill
	fillEnd int64 // at the latest until then, microseconds
	group   *group
	pin     *partition
	label   *label
	limits  popLimits
	picked  []*candidate
	spare   *candidate // that offered nothing; its memory serves the next one
	sweep   *sweep     // must advance before the pop may find nothing
	reading bool       // candidates wait for the disk
	rounds  int        // readings that only some candidates needed
	failed  error      // it was refused, or found nothing while a lane cannot be read
	acted   bool       // lanes were sealed or heads filed: look again
	looks   int        // lanes taken from rings in this hold of the lock
	lsn     queend.LSN
	result  PopResult
}

// popLimits is what one look may take.
type popLimits struct {
	batch      int
	partitions int
}

// step is what a look at the state led to.
type step uint8

const (
	_        step = iota
	stepDone      // the result stands
	stepRead      // candidates or lookups need the disk, or the lock must be given up
	stepPark      // nothing to be had: wait
)

// Pop claims messages for a group, waiting for them when asked. An empty
// result has no messages and says why. Errors are a *Refusal or a failure of
// the log. The claim is durable when Pop returns.
func (b *Broker) Pop(ctx context.Context, req PopRequest) (*PopResult, error) {
	p, err := b.newPopper(ctx, &req)
	if err != nil {
		return nil, err
	}
	defer p.f.release()
	if err := p.run(); err != nil {
		return nil, err
	}
	p.remember()
	if err := b.await(ctx, p.lsn); err != nil {
		b.GiveBack(context.WithoutCancel(ctx), &p.result)
		return nil, err
	}
	p.decrypt()
	b.meters.popped(p)
	return &p.result, nil
}

// newPopper fills in what the request leaves out; the error is a *Refusal.
func (b *Broker) newPopper(ctx context.Context, req *PopRequest) (*popper, error) {
	if req.Group == "" {
		req.Group = QueueMode
	}
	if req.Pinned && req.Partition == "" {
		req.Partition = DefaultPartition
	}
	if err := checkPop(req); err != nil {
		return nil, err
	}
	return &popper{b: b, ctx: ctx, r: req, f: b.newFinder(), heads: b.newFetcher(), unwatch: func() {}}, nil
}

// checkPop refuses what no state can make right.
func checkPop(r *PopRequest) error {
	if r.Discovery && r.Namespace == "" && r.Task == "" {
		return refuse(CodeBadRequest, "namespace or task is required")
	}
	if r.Conflation && r.Group == QueueMode {
		return refuse(CodeBadRequest, "conflation requires a consumerGroup")
	}
	if r.Conflation && r.AutoAck {
		return refuse(CodeBadRequest, "conflation cannot be combined with autoAck (commitOnDelivery)")
	}
	if r.Discovery {
		return checkNames("", "", r.Group)
	}
	return checkNames(r.Queue, r.Partition, r.Group)
}

// run loops until the pop has its result. Whatever way it ends, candidates
// go back and a wake that was not used goes on.
func (p *popper) run() error {
	defer p.b.locked(p.finish)
	defer func() { p.unwatch() }()
	p.b.locked(p.start)
	for {
		var s step
		p.b.locked(func() { s = p.attempt() })
		switch s {
		case stepDone:
			return p.failed
		case stepRead:
			if err := p.read(); err != nil {
				return err
			}
		case stepPark:
			p.watch()
			select {
			case <-p.w.wake:
			case <-p.hangup:
				return nil
			case <-p.ctx.Done():
				return nil
			}
		}
	}
}

// watch begins to look out for a client that hangs up.
func (p *popper) watch() {
	if p.r.Watch != nil && p.hangup == nil {
		p.hangup, p.unwatch = p.r.Watch()
	}
}

// start sets the pop's deadline and waiter.
func (p *popper) start() {
	now := p.b.now()
	p.look = now
	p.result.Group = p.r.Group
	p.due = now
	if !p.r.Wait {
		return
	}
	timeout := p.r.TimeoutMS
	if timeout <= 0 {
		timeout = p.b.cfg.DefaultTimeoutMS
	}
	timeout = min(timeout, maxPopTimeoutMS)
	if timeout > 2*p.b.cfg.ReplyMarginMS {
		timeout -= p.b.cfg.ReplyMarginMS
	}
	p.due = now + timeout*Millisecond
	if p.rouse != nil {
		p.w = p.b.addWaiter(p.due)
		p.w.look = p.rouse
		return
	}
	p.w = p.b.newWaiter(p.due)
}

// finish gives candidates back and leaves the waiting line.
func (p *popper) finish() {
	p.drop()
	if p.filled {
		p.b.meters.fillMicros.Add(uint64(min(p.b.now(), p.fillEnd) - p.look))
	}
	if p.w != nil {
		p.b.leave(p.w)
	}
}

// attempt takes one look: it claims what it can, or says what is needed.
func (p *popper) attempt() step {
	b := p.b
	b.catchUp()
	p.looks = 0
	p.lsn = b.log.Last()
	if b.state.popMaintenance {
		return p.paused()
	}
	if p.failed = p.resolve(); p.failed != nil {
		return stepDone
	}
	p.lsn = b.log.Last()
	if p.gone() {
		p.result.Empty = EmptyNothing
		return stepDone
	}
	if !p.reading {
		p.limits = p.plan()
		if p.fillWaits() {
			return p.park()
		}
	}
	switch p.take() {
	case findReady:
		return stepDone
	case findDisk:
		return stepRead
	}
	if p.sweep = p.unfinishedSweep(); p.sweep != nil || p.looks >= maxLooks {
		return stepRead
	}
	if p.r.Wait && !p.w.expired && !b.delivery.stopping && b.now() < p.due {
		p.slept = true
		return p.park()
	}
	if p.failed = p.broken(); p.failed != nil {
		return stepDone
	}
	p.noteEmpty()
	p.result.Empty = EmptyNothing
	if p.r.Wait {
		p.result.Empty = EmptyTimeout
	}
	return stepDone
}

// pausedHold is how long pop maintenance holds a long poll, in microseconds. The consume
// loops of the SDKs ask again at once after an empty answer, and would spin without it.
const pausedHold = Second

// paused is the look of a pop under pop maintenance (R121). A held pop is in no waiting
// line: the wheel wakes it, or the end of the maintenance.
func (p *popper) paused() step {
	b := p.b
	if end := min(p.look+pausedHold, p.due); p.r.Wait && !p.w.expired && !b.delivery.stopping && b.now() < end {
		p.drop()
		p.reading, p.slept = false, true
		if p.w.parked != nil {
			p.w.parked.remove(p.w)
		}
		b.passOn(p.w)
		b.at(end, sched.Key{Kind: wheelFill, A: p.w.arrival})
		return stepPark
	}
	p.result.Empty = EmptyPaused
	p.result.Conflation = p.r.Conflation
	return stepDone
}

// take collects and claims until it has messages, needs the disk, or has
// found the rings empty in this very hold of the lock.
func (p *popper) take() finding {
	for {
		fresh := !p.reading
		if fresh {
			p.collect()
		}
		p.reading = false
		if !fresh {
			p.deepen()
		}
		if !p.needsDisk() {
			if p.claim() {
				return findReady
			}
		}
		if p.needsDisk() {
			p.reading = true
			return findDisk
		}
		p.drop()
		if fresh && !p.acted {
			return findNothing
		}
		p.acted = false
	}
}

// gone reports whether nobody is there to take an answer (R11).
func (p *popper) gone() bool {
	select {
	case <-p.hangup:
		return true
	case <-p.ctx.Done():
		return true
	default:
	}
	return p.slept && p.r.StillThere != nil && !p.r.StillThere()
}

// resolve finds the group, the partition or the label the pop is about. They
// may have been deleted while it was parked.
func (p *popper) resolve() (err error) {
	b := p.b
	if p.r.Discovery {
		if p.label == nil || b.state.labels[p.label.labelKey] != p.label {
			p.label, err = b.registerLabel(p.r)
		} else if p.label.d.stale {
			b.revive(p.label)
		}
		return err
	}
	if p.group == nil || b.state.groups[p.group.id] != p.group {
		if p.group, err = b.register(p.r); err != nil {
			return err
		}
	}
	p.pin = nil
	if p.r.Pinned {
		p.pin = b.state.partition(p.group.q, p.r.Partition)
	}
	p.result.Conflation = p.group.conflation
	p.result.Conflict = p.r.Conflation && !p.group.conflation
	return nil
}

// park puts the pop into its waiting line; looking and parking happen under
// one hold of the lock, so no wake is lost.
func (p *popper) park() step {
	p.b.passOn(p.w)
	p.b.armWaiter(p.w)
	switch {
	case p.w.parked != nil:
	case p.label != nil:
		p.label.d.waiters.add(p.w)
	case p.r.Pinned:
		p.group.pinned(p.r.Partition).add(p.w)
	default:
		p.group.d.waiters.add(p.w)
	}
	return stepPark
}

// plan resolves the knobs of the call (S4, R71, R78).
func (p *popper) plan() popLimits {
	l := popLimits{batch: defaultPopBatch, partitions: 1}
	if p.r.Batch != 0 {
		l.batch = min(max(p.r.Batch, 1), maxPopBatch)
	}
	if p.r.Partitions != 0 {
		l.partitions = min(max(p.r.Partitions, 1), maxPopPartitions)
	} else if p.group != nil && p.group.conflation {
		l.partitions = min(l.batch, maxPopPartitions)
	}
	if p.r.Pinned {
		l.partitions = 1
		return l
	}
	if p.r.Autopilot && p.group != nil && !p.group.conflation && p.b.cfg.Autopilot == "on" {
		p.autopilot(&l)
	}
	return l
}

// unfinishedSweep returns a sweep that may still find a partition for the pop, or nil.
func (p *popper) unfinishedSweep() *sweep {
	switch {
	case len(p.b.delivery.sweeps.pending) == 0 || p.r.Pinned:
		return nil
	case p.label == nil:
		return p.group.d.sweep
	}
	if i := slices.IndexFunc(p.label.d.groups, func(g *group) bool { return g.d.sweep != nil }); i >= 0 {
		return p.label.d.groups[i].d.sweep
	}
	return nil
}

// noteEmpty counts a pop that goes away with nothing.
func (p *popper) noteEmpty() {
	if p.group != nil {
		p.b.note(p.group.q, p.b.now(), &Traffic{PopEmpty: 1})
	}
}

// popped counts a pop that was answered.
func (m *meters) popped(p *popper) {
	m.popRequests.Add(1)
	if n := len(p.result.Messages); n > 0 {
		m.popMessages.Add(uint64(n))
	} else {
		m.popEmpty.Add(1)
	}
	if p.r.Pinned {
		m.popTargeted.Add(1)
	} else {
		m.popWildcard.Add(1)
	}
}
