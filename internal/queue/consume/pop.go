package consume

import (
	"cmp"
	"context"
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

// popPlan is one pop in progress. It knows what the request names and what it has got, and runs the attempts. Each
// attempt holds the state lock, and ends with a result, a disk read or parking. Every exit must call finish.
//
// Its parts do the work. They are fields, so that a pop is one allocation, and each points back to the plan, which
// therefore must not be copied. One goroutine at a time uses a plan and its parts.
type popPlan struct {
	svc    *Service
	ctx    context.Context
	req    *PopRequest
	filter *where.Filter // of req, or nil

	// What the request means in the present state. Each attempt checks it again.
	group  *state.Group
	label  *state.Label       // in place of group, for a pop that discovers its queues
	pinned []*state.Partition // that a pinned pop claims from: one, or the priorities of a pool
	limits popLimits

	wait     popWait
	picker   popPicker
	reader   popReader
	memory   popMemory
	claim    popClaim
	ordered  orderedClaim
	parallel parallelClaim

	reading    bool // the candidates are kept from the last attempt, because some wait for a read or for memory
	handedOver bool // a Poll has given up, and its caller will repeat the pop

	result PopResult
	failed error      // a rejection, or the result of damageError
	lsn    queend.LSN // the result may be sent once the log is durable up to here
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
	stepRead      // release the lock and call popReader.read
	stepPark      // wait for a wake-up
)

// Pop claims messages for a group, waiting for them if req.Wait is set. The claim is durable when
// it returns. An error is a *Refusal or a failure of the log.
func (svc *Service) Pop(ctx context.Context, req PopRequest) (*PopResult, error) {
	p, err := svc.newPopPlan(ctx, &req)
	if err != nil {
		return nil, err
	}
	defer p.reader.lookup.Release()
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
	case err == nil && p.svc.engine.Outlasted(p.claim.leaseEnd):
		return engine.ErrLeaseOutlasted
	}
	return err
}

// newPopPlan fills in the request's defaults and validates it.
func (svc *Service) newPopPlan(ctx context.Context, req *PopRequest) (*popPlan, error) {
	if req.AsWorker && req.Group == "" {
		req.unnamed = true
	}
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
	p := &popPlan{svc: svc, ctx: ctx, req: req, filter: filter}
	p.wait = popWait{pop: p, svc: svc, req: req, unwatch: func() {}}
	p.picker = popPicker{pop: p, svc: svc, req: req}
	p.reader = popReader{pop: p, svc: svc, req: req, lookup: svc.store.NewLookup()}
	p.memory = popMemory{pop: p, svc: svc, meter: meterOf(ctx, req)}
	p.claim = popClaim{pop: p, svc: svc, req: req}
	p.ordered = orderedClaim{pop: p, svc: svc, req: req, claim: &p.claim}
	p.parallel = parallelClaim{pop: p, svc: svc, req: req, claim: &p.claim}
	return p, nil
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
	defer func() { p.wait.unwatch() }()
	p.svc.engine.Locked(p.wait.start)
	var s step
	err := p.svc.engine.Plan(func() bool {
		s = p.attempt()
		return s == stepDone
	}, func() error {
		if s == stepRead {
			return p.reader.read()
		}
		return p.wait.block()
	})
	if err == errClientGone {
		return nil
	}
	return cmp.Or(err, p.failed)
}

// finish gives up all that the pop holds in the state of the service. The caller holds the lock.
func (p *popPlan) finish() {
	p.memory.forgetAwaitedJobs()
	p.picker.returnCandidates()
	p.wait.end()
}

// attempt claims messages, or says what the pop must wait for. The caller holds the lock.
func (p *popPlan) attempt() step {
	svc := p.svc
	defer svc.delivery.PassFurther(p.wait.waiter)
	svc.engine.CatchUp()
	p.memory.forgetAwaitedJobs()
	p.picker.beginAttempt()
	p.lsn = svc.engine.Log.Last()
	if svc.state.PopMaintenance {
		return p.wait.paused()
	}
	p.failed = p.resolve()
	if p.failed == nil && svc.engine.Memory.HasDeadGrowth() {
		p.failed = p.checkDeadGrowth()
	}
	if p.failed != nil {
		return stepDone
	}
	p.wait.notePoll()
	p.lsn = svc.engine.Log.Last()
	if p.wait.clientGone() {
		if p.reader.isTroubled() { // its deadline may have passed, and an empty result would be wrong
			p.failed = store.ErrUnavailable
		}
		p.result.Empty = EmptyNothing
		return stepDone
	}
	if !p.reading {
		p.limits = p.resolveLimits()
		if p.wait.fillWaits() {
			return p.wait.park()
		}
	}
	if s := p.take(); s != stepPark {
		return s
	}
	return p.withoutMessages()
}

// withoutMessages ends an attempt that has found the ready queues empty. The result may be empty only if no sweep, no
// further attempt and no read of another pop can still turn up messages.
func (p *popPlan) withoutMessages() step {
	switch {
	case p.reader.findUnswept() || p.picker.isExhausted():
		return stepRead
	case p.wait.mayWaitUntil(p.wait.deadline):
		return p.wait.sleep()
	case !p.req.Wait && !p.wait.stopsExamining() && p.reader.findOtherRead():
		p.memory.release() // the other pop may be waiting for this memory
		p.wait.noteYield(true)
		return stepRead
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
	case p.wait.stopsExamining():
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

// take collects and claims until it has messages, needs the disk, or has found the ready queues
// empty in the current hold of the lock.
func (p *popPlan) take() step {
	for {
		fresh := !p.reading
		if fresh {
			p.memory.restart()
			p.picker.collect(p.limits.batch)
			p.picker.prepareGrown()
		} else {
			p.picker.requestMoreReads()
			p.picker.refill()
		}
		p.reading = false
		if !p.reader.needsDisk() && p.claim.run() {
			return stepDone
		}
		if p.reader.lookup.AwaitsThaw() {
			p.picker.keepWhatIsFrozen()
		}
		if p.reader.needsDisk() || p.memory.isLacking() {
			p.picker.keepWhatLacksMemory()
			p.reading = true
			p.reader.countReads()
			return stepRead
		}
		p.picker.returnCandidates()
		if moved := p.claim.takeMoved(); fresh && !moved {
			return stepPark
		}
	}
}

// resolve finds or registers the pop's group or label, and finds its pinned partition. Any of them
// may have been deleted or renamed while the pop was parked.
func (p *popPlan) resolve() (err error) {
	svc := p.svc
	if p.req.Discovery {
		p.label, err = svc.registerLabel(p.req)
		return err
	}
	if p.req.unnamed {
		if err := p.chooseGroup(); err != nil {
			return err
		}
	}
	if p.group == nil || svc.state.Groups[p.group.ID] != p.group || p.group.Name != p.req.Group {
		if p.group, err = svc.register(p.req, p.filter); err != nil {
			return err
		}
	} else if err := checkFilter(p.req, p.filter, p.group.Queue, p.group); err != nil {
		return err // the filter has been replaced (G4)
	}
	p.noteReader()
	if p.req.Pinned {
		p.pinned = svc.state.AppendPinned(p.pinned[:0], p.group.Queue, p.req.Partition)
	}
	p.result.Conflation = p.group.Conflation
	p.result.Conflict = p.req.Conflation && !p.group.Conflation
	return nil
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
	}
	if p.req.Pinned {
		m.PopTargeted.Add(1)
	} else {
		m.PopWildcard.Add(1)
	}
}
