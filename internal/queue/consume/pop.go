package consume

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/delivery"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/internal/store"
)

// MaxPopPartitions bounds the partitions that one pop may claim (S4).
const MaxPopPartitions = 64

const defaultPopBatch = 200

// MaxPopBatch caps a pop's batch. Only the message count bounds the metadata of the response, and
// the size of the ack that follows.
const MaxPopBatch = 100_000

// popPlan is one pop in progress. Each attempt runs under the state lock, and ends with a result,
// a disk read or parking. Every exit must call finish.
type popPlan struct {
	svc    *Service
	ctx    context.Context
	req    *PopRequest
	filter *where.Filter // of req, or nil
	lookup *store.IDLookup
	meter  store.Meter
	lack   memoryLack
	cold   *coldReads // nil until it meets offloaded messages

	hangup  <-chan struct{} // closed when the client hangs up; nil until watched
	unwatch func()
	onWake  func() // set only for a Poll

	awaited awaitedJobs

	handedOver bool // a Poll has given up, and its caller will repeat the pop

	otherRead <-chan struct{} // closed when another pop's read ends; see nextOtherRead
	yielded   bool            // the pop has waited for such a read, for memory or for a thaw

	worker       *delivery.Worker
	waiter       *delivery.Waiter
	deadline     int64 // when the pop stops waiting, in microseconds
	startedAt    int64 // when the pop began; minPopWaitTime counts from then
	slept        bool  // the pop has waited for messages, so it does not also wait for a full batch (R52)
	filling      bool  // the pop has begun to wait for a full batch
	fillEnd      int64 // when that wait ends
	group        *state.Group
	pinned       []*state.Partition // that a pinned pop claims from: one, or the priorities of a pool
	heldBack     []*state.Partition // those of them that it has found undecryptable since it last parked
	label        *state.Label
	queueTurn    delivery.QueueTurn // of the label's group that collect has reached
	limits       popLimits
	picked       []*candidate
	spare        *candidate   // an unused candidate, for reuse
	unswept      *state.Group // a group whose ready queue a sweep is still filling, or nil
	reading      bool         // some of picked wait for a read from disk, or for memory
	rounds       int          // calls of requestMoreReads so far, up to maxRounds
	failed       error        // a rejection, or the result of damageError
	cursorMoved  bool         // a cursor moved, or a priority fell, without a delivery: try again
	filed        bool         // messages have become dead letters or were redriven since the last read
	passingSince int64        // when it began to pass unmatched messages, or to wait for a pop that does; 0 after parking
	refills      int          // calls of refill that have collected, since it last parked
	refillEnd    int64        // the deadline for refilling the batch
	examined     int          // ready queue entries that this attempt has examined, up to MaxExamined
	opened       int          // new jobs that the claim has leased so far
	leaseEnd     int64        // the earliest end of the lease on a claimed partition, or 0
	lsn          queend.LSN
	result       PopResult
}

type popLimits struct {
	batch      int
	partitions int
}

// step is the result of one attempt.
type step uint8

const (
	_        step = iota
	stepDone      // the result is final
	stepRead      // release the lock and call read
	stepPark      // wait for a wake-up
)

// Pop claims messages for a group, waiting for them if req.Wait is set. The claim is durable when
// it returns. An error is a *Refusal or a failure of the log.
func (svc *Service) Pop(ctx context.Context, req PopRequest) (*PopResult, error) {
	p, err := svc.newPopPlan(ctx, &req)
	if err != nil {
		return nil, err
	}
	defer p.lookup.Release()
	if res, err := p.repeatReceive(); res != nil || err != nil {
		return res, err
	}
	if err := p.run(); err != nil {
		return nil, err
	}
	p.cacheBatchIDs()
	if err := p.await(); err != nil {
		svc.GiveBack(context.WithoutCancel(ctx), &p.result)
		return nil, err
	}
	p.decrypt()
	svc.countPop(p)
	return &p.result, nil
}

// await waits until the result of the pop may be sent.
func (p *popPlan) await() error {
	err := p.svc.engine.Await(p.ctx, p.lsn)
	switch {
	case err == engine.ErrRetired && len(p.result.Messages) == 0:
		return engine.ErrNotLeader // so that the pop moves to the next leader
	case err == nil && p.svc.engine.Outlasted(p.leaseEnd):
		return engine.ErrLeaseOutlasted
	}
	return err
}

// newPopPlan fills in the request's defaults and validates it.
func (svc *Service) newPopPlan(ctx context.Context, req *PopRequest) (*popPlan, error) {
	req.Group = state.OrQueueMode(req.Group)
	if req.Pinned && req.Partition == "" {
		req.Partition = state.DefaultPartition
	}
	if err := checkPop(req); err != nil {
		return nil, err
	}
	filter, err := svc.parseFilter(req)
	if err != nil {
		return nil, err
	}
	return &popPlan{
		svc: svc, ctx: ctx, req: req, filter: filter, lookup: svc.store.NewLookup(), meter: meterOf(ctx, req),
		unwatch: func() {},
	}, nil
}

func checkPop(r *PopRequest) error {
	if r.Discovery && r.Namespace == "" && r.Task == "" {
		return engine.Refuse(engine.CodeBadRequest, "namespace or task is required")
	}
	if r.Conflation && r.Group == state.QueueMode {
		return engine.Refuse(engine.CodeBadRequest, "conflation requires a consumerGroup")
	}
	if r.Conflation && r.AutoAck {
		return engine.Refuse(engine.CodeBadRequest, "conflation cannot be combined with autoAck (commitOnDelivery)")
	}
	if r.Receive != nil && (r.Discovery || r.AutoAck || r.Group != state.QueueMode || r.Batch < 1 || r.Batch > maxReceived) {
		return engine.Refuse(engine.CodeBadRequest, "a receive leases 1 to 10 messages of one queue for its default group")
	}
	if r.Receive != nil && len(r.Receive.Attempt) > maxAttemptBytes {
		return engine.Refuse(engine.CodeBadRequest, "the attempt id of a receive may have at most 128 bytes")
	}
	if err := checkWorker(r.Caller.Worker); err != nil {
		return err
	}
	if r.Discovery {
		return engine.CheckNames("", "", r.Group)
	}
	return engine.CheckNames(r.Queue, r.Partition, r.Group)
}

// run repeats attempts until the pop has its result.
func (p *popPlan) run() error {
	defer p.svc.engine.Locked(p.finish)
	defer func() { p.unwatch() }()
	p.svc.engine.Locked(p.start)
	var s step
	err := p.svc.engine.Plan(func() bool {
		s = p.attempt()
		return s == stepDone
	}, func() error {
		if s == stepRead {
			return p.read()
		}
		return p.wait()
	})
	if err == errClientGone {
		return nil
	}
	return cmp.Or(err, p.failed)
}

var errClientGone = errors.New("the client is gone")

// wait blocks until the parked pop is woken.
func (p *popPlan) wait() error {
	p.watch()
	select {
	case <-p.waiter.Signal:
		return nil
	case <-p.hangup:
	case <-p.ctx.Done():
	}
	if !p.slept { // it has waited for a full batch, and leaves messages behind
		p.result.Empty = EmptyNothing
	}
	return errClientGone
}

func (p *popPlan) watch() {
	if p.req.Watch != nil && p.hangup == nil {
		p.hangup, p.unwatch = p.req.Watch()
	}
}

// start sets the pop's deadline and waiter.
func (p *popPlan) start() {
	now := p.svc.engine.Now()
	p.startedAt = now
	p.result.Group = p.req.Group
	p.deadline = now
	if !p.req.Wait {
		return
	}
	timeout := p.req.TimeoutMS
	if timeout <= 0 {
		timeout = p.svc.engine.Config.DefaultTimeoutMS
	}
	timeout = min(timeout, state.MaxPopTimeoutMS)
	if timeout > 2*p.svc.engine.Config.ReplyMarginMS && p.req.Receive == nil {
		timeout -= p.svc.engine.Config.ReplyMarginMS
	}
	p.deadline = now + timeout*state.Millisecond
	if p.onWake != nil {
		p.waiter = p.svc.delivery.AddWaiter(p.deadline)
		p.waiter.OnWake = p.onWake
		return
	}
	p.waiter = p.svc.delivery.NewWaiter(p.deadline)
}

// finish returns the candidates and removes the waiter, which passes on an unused wake-up.
func (p *popPlan) finish() {
	p.forgetAwaitedJobs()
	p.returnCandidates()
	if p.filling {
		p.svc.traffic.Meters.FillMicros.Add(uint64(min(p.svc.engine.Now(), p.fillEnd) - p.startedAt))
	}
	if p.waiter != nil {
		p.svc.delivery.RemoveWaiter(p.waiter)
	}
}

// attempt claims messages, or says what the pop must wait for. The caller holds the lock.
func (p *popPlan) attempt() step {
	svc := p.svc
	defer svc.delivery.PassFurther(p.waiter)
	svc.engine.CatchUp()
	p.forgetAwaitedJobs()
	p.examined = 0
	p.lsn = svc.engine.Log.Last()
	if svc.state.PopMaintenance {
		return p.paused()
	}
	p.failed = p.resolve()
	if p.failed == nil && svc.engine.Memory.HasDeadGrowth() {
		p.failed = p.checkDeadGrowth()
	}
	if p.failed != nil {
		return stepDone
	}
	p.notePoll()
	p.lsn = svc.engine.Log.Last()
	if p.clientGone() {
		if p.cold != nil && p.cold.troubled() { // its deadline may have passed, and an empty result would be wrong
			p.failed = store.ErrUnavailable
		}
		p.result.Empty = EmptyNothing
		return stepDone
	}
	if !p.reading {
		p.limits = p.resolveLimits()
		if p.fillWaits() {
			return p.park()
		}
	}
	if s := p.take(); s != stepPark {
		return s
	}
	if p.unswept = p.unsweptGroup(); p.unswept != nil || p.examined >= MaxExamined {
		return stepRead
	}
	if p.req.Wait && !p.waiter.Expired && !svc.delivery.Closing && svc.engine.Now() < p.deadline {
		p.slept = true
		return p.park()
	}
	if !p.req.Wait && !p.stopsExamining() {
		if p.otherRead = p.nextOtherRead(); p.otherRead != nil {
			p.meter.Share.Release() // the other pop may be waiting for this memory
			p.yielded = true
			return stepRead
		}
	}
	if p.failed = p.damageError(); p.failed != nil {
		return stepDone
	}
	p.noteEmpty()
	p.result.Empty = p.whyEmpty()
	return stepDone
}

func (p *popPlan) whyEmpty() EmptyReason {
	switch {
	case p.stopsExamining():
		return EmptyTimeout
	case p.limited():
		return EmptyLimited
	case p.crowded():
		return emptyCrowded
	case p.req.Wait:
		return EmptyTimeout
	}
	return EmptyNothing
}

// limited reports whether a flow policy holds partitions that the pop could claim otherwise.
func (p *popPlan) limited() bool {
	d := p.svc.delivery
	if p.req.Pinned {
		return slices.ContainsFunc(p.pinned, func(part *state.Partition) bool { return d.Limited(p.group, part) })
	}
	return slices.ContainsFunc(p.groups(), func(g *state.Group) bool { return d.Limited(g, nil) })
}

// crowded is limited for the bound of open jobs.
func (p *popPlan) crowded() bool {
	takesJobs := !p.req.Pinned || slices.ContainsFunc(p.pinned, (*state.Partition).HoldsJobs)
	return takesJobs && slices.ContainsFunc(p.groups(), p.svc.delivery.IsCrowded)
}

// PausedHold is how long pop maintenance holds a long poll. The SDKs pop again at once after an
// empty response, and would spin without it.
const PausedHold = state.Second

// paused is attempt during pop maintenance (R121). A held pop is in no wait list: its timer or the
// end of maintenance wakes it.
func (p *popPlan) paused() step {
	svc := p.svc
	if end := min(p.startedAt+PausedHold, p.deadline); p.req.Wait && !p.waiter.Expired && !svc.delivery.Closing && svc.engine.Now() < end {
		p.returnCandidates()
		p.meter.Share.Release()
		p.reading, p.slept = false, true
		if p.waiter.Parked != nil {
			p.waiter.Parked.Remove(p.waiter)
		}
		svc.delivery.PassWake(p.waiter)
		svc.delivery.WakeAt(p.waiter, end)
		return stepPark
	}
	p.result.Empty = EmptyPaused
	p.result.Conflation = p.req.Conflation
	return stepDone
}

// take collects and claims until it has messages, needs the disk, or has found the ready queues
// empty in the current hold of the lock.
func (p *popPlan) take() step {
	for {
		fresh := !p.reading
		if fresh {
			p.meter.Share.Restart()
			p.collect(p.limits.batch)
			p.prepareGrown()
		} else {
			p.requestMoreReads()
			p.refill()
		}
		p.reading = false
		if !p.needsDisk() && p.claim() {
			return stepDone
		}
		if p.lookup.AwaitsThaw() {
			p.keepWhatIsFrozen()
		}
		if p.needsDisk() || p.needsMemory() {
			p.keepWhatLacksMemory()
			p.reading = true
			p.countReads()
			return stepRead
		}
		p.returnCandidates()
		if fresh && !p.cursorMoved {
			return stepPark
		}
		p.cursorMoved = false
	}
}

// clientGone reports whether the client has stopped waiting (R11).
func (p *popPlan) clientGone() bool {
	select {
	case <-p.hangup:
		return true
	case <-p.ctx.Done():
		return true
	default:
	}
	return (p.slept || p.filling || p.yielded) && p.req.StillThere != nil && !p.req.StillThere()
}

// resolve finds or registers the pop's group or label, and finds its pinned partition. Any of them
// may have been deleted while the pop was parked.
func (p *popPlan) resolve() (err error) {
	svc := p.svc
	if p.req.Discovery {
		p.label, err = svc.registerLabel(p.req)
		return err
	}
	if p.group == nil || svc.state.Groups[p.group.ID] != p.group {
		if p.group, err = svc.register(p.req, p.filter); err != nil {
			return err
		}
	} else if err := checkFilter(p.req, p.filter, p.group.Queue, p.group); err != nil {
		return err // the filter has been replaced (G4)
	}
	if p.req.Pinned {
		p.pinned = svc.state.AppendPinned(p.pinned[:0], p.group.Queue, p.req.Partition)
	}
	p.result.Conflation = p.group.Conflation
	p.result.Conflict = p.req.Conflation && !p.group.Conflation
	return nil
}

// park adds the pop to its wait list. It runs in the same hold of the lock as the search, so no
// wake-up is lost.
func (p *popPlan) park() step {
	p.waiter.AutoAck, p.waiter.Filling = p.req.AutoAck, !p.slept
	p.waiter.Room = min(p.limits.batch, p.limits.partitions)
	p.passingSince, p.refills, p.heldBack = 0, 0, nil
	p.meter.Share.Release()
	p.svc.delivery.PassWake(p.waiter)
	p.svc.delivery.ArmWaiter(p.waiter)
	switch {
	case p.waiter.Parked != nil:
	case p.label != nil:
		delivery.OfLabel(p.label).Waiters.Add(p.waiter)
	case p.req.Pinned:
		name, _ := p.group.Queue.Options.PinnedName(p.req.Partition)
		delivery.PinnedWaiters(p.group, name).Add(p.waiter)
	default:
		delivery.Of(p.group).Waiters.Add(p.waiter)
	}
	for _, part := range p.pinned {
		delivery.WatchPinned(part, p.group)
	}
	return stepPark
}

// resolveLimits chooses the batch size and the number of partitions (S4, R71, R78, P5).
func (p *popPlan) resolveLimits() popLimits {
	limits := popLimits{batch: defaultPopBatch, partitions: 1}
	if p.req.Batch != 0 {
		limits.batch = min(max(p.req.Batch, 1), MaxPopBatch)
	}
	if p.req.Partitions != 0 {
		limits.partitions = min(max(p.req.Partitions, 1), MaxPopPartitions)
	} else if p.group != nil && takesManyPartitions(p.group) {
		limits.partitions = min(limits.batch, MaxPopPartitions)
	}
	if p.req.Pinned {
		limits.partitions = 1
		return limits
	}
	if p.req.Autopilot && p.group != nil && !p.group.Conflation && p.svc.engine.Config.Autopilot == "on" {
		p.autopilot(&limits)
	}
	return limits
}

func takesManyPartitions(g *state.Group) bool {
	return g.Conflation || g.Queue.Options.Parallel
}

// mostFrom returns how many of the messages that the pop still wants may come from a partition.
func (p *popPlan) mostFrom(part *state.Partition, g *state.Group, left int) int {
	switch jobs := part.HoldsJobs(); {
	case jobs && p.jobsArePartitions():
		return min(left, p.limits.partitions)
	case jobs:
		return min(left, cmp.Or(p.req.PerPartition, left))
	case part.Cursors.Find(g.ID).Jobs() != nil: // it is ordered again, and takes one place under a flow policy
		return min(left, 1)
	case p.req.PerPartition > 0:
		return min(left, p.req.PerPartition)
	}
	return left
}

// unsweptGroup returns a group of the pop whose ready queue may still be incomplete, or
// nil. A pop may report that there is nothing only after the sweeps of its groups have ended.
func (p *popPlan) unsweptGroup() *state.Group {
	if !p.svc.engine.Sweeps.Any() || p.req.Pinned {
		return nil
	}
	for _, g := range p.groups() {
		if p.svc.engine.Sweeps.Has(g) {
			return g
		}
	}
	return nil
}

// groups returns the groups that the pop claims for: one, or all of its label.
func (p *popPlan) groups() []*state.Group {
	if p.label != nil {
		return delivery.OfLabel(p.label).Groups
	}
	return []*state.Group{p.group}
}

func (p *popPlan) noteEmpty() {
	if p.group != nil {
		p.svc.traffic.Record(p.group.Queue, p.svc.engine.Now(), &traffic.Traffic{PopEmpty: 1})
	}
}

func (svc *Service) countPop(p *popPlan) {
	m := &svc.traffic.Meters
	m.PopRequests.Add(1)
	if n := len(p.result.Messages); n > 0 {
		m.PopMessages.Add(uint64(n))
	} else {
		m.PopEmpty.Add(1)
	}
	if p.req.Pinned {
		m.PopTargeted.Add(1)
	} else {
		m.PopWildcard.Add(1)
	}
}
