package consume

import (
	"context"
	"sync/atomic"
)

// Poll is a pop on the fast path (see broker.Turn). It never blocks: each commit batch makes one
// attempt, and between attempts it is parked or another goroutine reads for it.
type Poll struct {
	p      *popPlan
	onWake func()
	disk   atomic.Uint32 // diskIdle, diskReads or diskLeft
	err    error         // of the last read
}

func (q *Poll) read() {
	q.err = q.p.read()
	if q.disk.CompareAndSwap(diskReads, diskIdle) {
		q.onWake()
		return
	}
	q.end()
}

// Leave ends an unfinished poll whose client has gone. An unused wake-up passes to another pop.
func (q *Poll) Leave() {
	if !q.disk.CompareAndSwap(diskReads, diskLeft) {
		q.end()
	}
}

// Empty returns the result of a poll after Leave.
func (q *Poll) Empty() *PopResult {
	r := &q.p.result
	return &PopResult{Group: r.Group, Empty: r.Empty, Conflation: r.Conflation, Conflict: r.Conflict}
}

func (q *Poll) end() {
	q.p.svc.Locked(q.p.finish)
	q.p.lookup.Release()
}

// The states of a poll's reading goroutine.
const (
	diskIdle uint32 = iota // not running
	diskReads
	diskLeft // running after Leave, so it must end the poll
)

// BeginPoll begins a pop that commit batches carry out.
func (svc *Service) BeginPoll(req *PopRequest, onWake func()) (*Poll, error) {
	p, err := svc.newPopPlan(context.Background(), req)
	if err != nil {
		return nil, err
	}
	p.onWake = onWake
	svc.Locked(p.start)
	return &Poll{p: p, onWake: onWake}, nil
}

// PollInBatch makes one attempt to claim messages, without any waiting. If done is false,
// the poll's OnWake will be called later.
func (svc *Service) PollInBatch(batch *Batch, q *Poll) (res *PopResult, done bool, err error) {
	p := q.p
	if q.disk.Load() != diskIdle {
		return nil, false, nil // woken while a read is still running
	}
	if q.err != nil {
		q.end()
		return nil, true, q.err
	}
	var s step
	svc.Locked(func() {
		if s = p.attempt(); s == stepDone {
			p.finish()
		}
	})
	switch s {
	case stepPark:
		return nil, false, nil
	case stepRead:
		q.disk.Store(diskReads)
		go q.read()
		return nil, false, nil
	}
	p.lookup.Release()
	if p.failed != nil {
		return nil, true, p.failed
	}
	p.cacheBatchIDs()
	p.decrypt()
	batch.pops = append(batch.pops, p)
	return &p.result, true, nil
}
