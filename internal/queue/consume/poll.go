package consume

import (
	"cmp"
	"context"
	"sync/atomic"

	"queend/internal/engine"
)

// Poll is a pop on the fast path (see broker.CommitBatch). It never blocks: each commit batch makes one
// attempt, and between attempts it is parked or another goroutine reads for it.
type Poll struct {
	plan *popPlan
	disk atomic.Uint32 // diskIdle, diskReads or diskLeft
	err  error         // the error of the last read
	once bool          // the poll makes only one attempt; see Once
}

// Once limits the poll to one attempt. If that would have to read or park, it fails with
// ErrMustWait and puts its partitions back in their places. Calling Leave instead would not do: a
// running read keeps its partitions from all other pops, including the one that repeats this poll.
func (poll *Poll) Once() { poll.once = true }

func (poll *Poll) read() {
	growStack(0)
	poll.err = poll.plan.reader.read()
	if poll.disk.CompareAndSwap(diskReads, diskIdle) {
		poll.plan.wait.onWake()
		return
	}
	poll.end()
}

// growStack gives a new goroutine the stack that a read needs. Growing it step by step, with many frames to move each
// time, takes 4 % of a consumer's CPU time. The parameter and the result keep the compiler from removing the frame.
//
//go:noinline
func growStack(i int) byte {
	var frame [10 << 10]byte
	return frame[i]
}

// Leave ends an unfinished poll whose client has gone. An unused wake-up passes to another pop.
func (poll *Poll) Leave() {
	if !poll.disk.CompareAndSwap(diskReads, diskLeft) {
		poll.end()
	}
}

// Empty returns the result of a poll after Leave.
func (poll *Poll) Empty() *PopResult {
	r := &poll.plan.result
	return &PopResult{Group: r.Group, Empty: r.Empty, Conflation: r.Conflation, Conflict: r.Conflict}
}

func (poll *Poll) end() {
	poll.plan.svc.engine.Locked(poll.plan.finish)
	poll.plan.reader.lookup.Release()
	poll.plan.memory.release() // a read may have outlasted its connection
}

// The states of a poll's reading goroutine.
const (
	diskIdle uint32 = iota // not running
	diskReads
	diskLeft // Leave was called during the read, so the goroutine must end the poll
)

// BeginPoll begins a pop that commit batches carry out.
func (svc *Service) BeginPoll(req *PopRequest, onWake func()) (*Poll, error) {
	p, err := svc.newPopPlan(cmp.Or(req.Context, context.Background()), req)
	if err != nil {
		return nil, err
	}
	p.wait.onWake = onWake
	svc.engine.Locked(p.wait.start)
	return &Poll{plan: p}, nil
}

// PollInBatch makes one attempt to claim messages, without any waiting. If done is false,
// the poll's onWake will be called later.
func (svc *Service) PollInBatch(batch *Batch, poll *Poll) (res *PopResult, done bool, err error) {
	p := poll.plan
	if poll.disk.Load() != diskIdle {
		return nil, false, nil // woken while a read is still running
	}
	if poll.err != nil {
		poll.end()
		return nil, true, poll.err
	}
	var s step
	svc.engine.Locked(func() {
		s = p.attempt()
		p.handedOver = poll.once && s != stepDone
		if s == stepDone || p.handedOver {
			p.finish()
		}
	})
	if p.handedOver {
		p.reader.lookup.Release()
		return nil, true, engine.ErrMustWait
	}
	switch s {
	case stepPark:
		return nil, false, nil
	case stepRead:
		poll.disk.Store(diskReads)
		go poll.read()
		return nil, false, nil
	}
	p.reader.lookup.Release()
	if p.failed != nil {
		return nil, true, p.failed
	}
	if svc.engine.Replica != nil && len(p.result.Messages) == 0 && svc.engine.Log.Err() == engine.ErrRetired {
		return nil, true, engine.ErrNotLeader
	}
	p.cacheBatchIDs()
	p.decrypt()
	batch.pops = append(batch.pops, p)
	return &p.result, true, nil
}
