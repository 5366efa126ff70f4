package store

import (
	"queend/internal/engine"
	"queend/internal/state"
)

// A background job rests between its steps, so that it keeps to its part of Engine.Budget.
const (
	// longStep is the most time that counts as work between two rests. A longer step was held up by
	// the disk or a suspension, and a long rest would delay the job further.
	longStep = state.Second / 50
	// paceBytes is the highest rate of a merge in bytes per second, which leaves a slow disk free
	// for commits half of the time. It is above the sustained rate of flushes, so merges keep up.
	paceBytes = 96 << 20
	// fastGrowth is the growth of the tails, in bytes per second, from which flushes have no time to spare.
	fastGrowth = paceBytes / 4
	// yieldBytes is how many message bytes a flush compresses between two yields, in about 0.1 ms.
	yieldBytes = 32 << 10
	// shortStep is the least work between two rests, because a sleep costs CPU time too.
	shortStep = state.Millisecond
)

// Policy says how a job rests.
type Policy uint8

const (
	Share     Policy = iota // as the budget demands
	draining                // less as the tails grow, for the jobs that empty them
	rushing                 // never, for a flush of tails that have grown fast
	leisurely               // also enough to stay below paceBytes, unless it is late
	merging                 // the same, unless pushes wait for a join
	// yielding only lets other threads run. A sync sleeps two or three times, and each time the scheduler may
	// leave it waiting for milliseconds while every client waits too.
	yielding
)

// Pacer inserts rests into one background job.
type Pacer struct {
	store  *Store
	job    engine.TaskKind
	policy Policy
	late   func() bool
	rested int64 // when the last rest ended
	bytes  int   // since then
}

// NewPacer returns a pacer for a job that begins now. It rests less while late, which may be nil, returns true.
func (s *Store) NewPacer(job engine.TaskKind, policy Policy, late func() bool) *Pacer {
	return &Pacer{store: s, job: job, policy: policy, late: late, rested: s.engine.Config.Now()}
}

// After reports that a job is late once some microseconds have passed.
func (s *Store) After(limit int64) (late func() bool) {
	end := s.engine.Config.Now() + limit
	return func() bool { return s.engine.Config.Now() >= end }
}

func (p *Pacer) isLate() bool { return p.late != nil && p.late() }

// Rest follows each step of the job, which has written or deleted n bytes. The caller must not hold the lock.
func (p *Pacer) Rest(n int) {
	s := p.store
	p.bytes += n
	if p.policy == yielding {
		p.yield()
		return
	}
	now := s.engine.Config.Now()
	if now-p.rested < shortStep && p.bytes < yieldBytes {
		return
	}
	late := p.isLate()
	rest := s.engine.Budget.RestAfter(p.job, min(now-p.rested, longStep), now, late)
	switch {
	case p.policy == rushing:
		rest = 0
	case p.policy == draining:
		rest = int64(float64(rest) * s.headroom())
	case p.policy == leisurely && !late, p.policy == merging && !s.engine.Admission.JoinLags():
		rest = max(rest, int64(p.bytes)*state.Second/paceBytes)
	}
	// On a full disk there are no pushes to protect, and these jobs free space.
	if rest > 0 && !s.engine.Disk.IsFull() {
		s.engine.Meters.Rest(p.job, func() { s.rest(rest) })
	}
	p.rested, p.bytes = s.engine.Config.Now(), 0
}

func (p *Pacer) yield() {
	if p.bytes < yieldBytes {
		return
	}
	p.bytes = 0
	if !p.isLate() {
		p.store.engine.Meters.Rest(p.job, p.store.yield)
	}
}

// headroom scales the rests. It is 1 up to the tail size that triggers a flush, and falls to 0 at
// Config.TailBytes, so that pushes never wait for a flush that is resting.
func (s *Store) headroom() float64 {
	tail := s.state.TailBytes.Load()
	return min(max(2-2*float64(tail)/float64(s.engine.Config.TailBytes), 0), 1)
}
