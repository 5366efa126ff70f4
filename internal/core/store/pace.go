package store

import (
	"slices"

	"queend/internal/core/state"
)

// A flush or merge needs a whole CPU for about a quarter of a second every few seconds. With few
// CPUs or a CPU quota, that delays commits. A background job therefore rests after each write, as
// long as the load allows. (A thread of idle priority would do the same, but a busy neighbour
// could starve it, and with it every pause of the garbage collector.)

const (
	// maxRest is the longest rest, as a multiple of the time worked.
	maxRest = 3
	// longStep is the most time that counts as work between two rests. A longer step was held up by
	// the disk or a suspension, and a long rest would delay the job further.
	longStep = state.Second / 10
	// paceBytes is the highest rate of a merge in bytes per second, which leaves a slow disk free
	// for commits half of the time. It is above the sustained rate of flushes, so merges keep up.
	paceBytes = 96 << 20
	// yieldBytes is how many message bytes a flush compresses between two yields, in about 0.1 ms.
	yieldBytes = 32 << 10
)

// pacer inserts rests into one background job.
type pacer struct {
	store  *Store
	began  int64
	rested int64   // when the last rest ended
	worked int64   // total working time until then
	rest   float64 // rest per unit of working time
	bytes  int     // compressed since the last yield
}

// pacer returns a pacer for a job that begins now.
func (s *Store) pacer() *pacer {
	now := s.Config.Now()
	p := &pacer{store: s, began: now, rested: now}
	s.Locked(func() { p.rest = s.flushRate.rest })
	return p
}

// spread rests in proportion to the work done. Jobs call it after each write.
func (p *pacer) spread(int) { p.pause(0) }

// pace is spread for jobs that are not urgent. It also limits the job to paceBytes, given that n
// bytes were written or deleted.
func (p *pacer) pace(n int) { p.pause(int64(n) * state.Second / paceBytes) }

const (
	// shareRest is how long a job with a fixed share rests, as a multiple of the time worked. Such a job
	// may work for seconds or minutes, and requests on a small machine cannot spare a CPU for that long.
	shareRest = 3
	// shareStep is the least work between two such rests, because a sleep costs CPU time too.
	shareStep = state.Millisecond
)

// share rests whatever the load. A job that calls it often uses a fixed share of one CPU.
func (p *pacer) share() {
	if worked := p.store.Config.Now() - p.rested; worked >= shareStep {
		p.pause(shareRest * min(worked, longStep))
	}
}

// SharedWithin returns a function for a job to call between its steps, so that it uses a fixed share of one CPU. It stops
// resting once the job has lasted limit microseconds.
func (s *Store) SharedWithin(limit int64) (rest func()) {
	p := s.pacer()
	return func() {
		if s.Config.Now()-p.began < limit {
			p.share()
		}
	}
}

func (p *pacer) pause(least int64) {
	worked := p.store.Config.Now() - p.rested
	p.worked += worked
	rest := max(int64(p.rest*p.store.headroom()*float64(min(worked, longStep))), least)
	// On a full disk there are no pushes to protect, and these jobs free space.
	if rest > 0 && !p.store.DiskIsFull() {
		p.store.rest(rest)
	}
	p.rested = p.store.Config.Now()
}

// yield counts n compressed bytes, and now and then lets other threads run. A sync sleeps two or
// three times, and each time the scheduler may leave it waiting for milliseconds while every
// client waits too. A flush that has fallen behind does not yield, because it would get little CPU
// time on a busy machine.
func (p *pacer) yield(n int) {
	if p.bytes += n; p.bytes < yieldBytes {
		return
	}
	p.bytes = 0
	if p.store.headroom() > 0 && !p.store.DiskIsFull() {
		p.store.yield()
	}
}

// flushRate tracks how much of the time the recent flushes have needed.
type flushRate struct {
	flushed int64      // when the last flush began
	allowed [4]float64 // the rests for which the last flushes had time, the newest first
	rest    float64    // rest per unit of working time, for all jobs
}

// flushed ends a flush, and sets how much the next jobs rest.
func (p *pacer) flushed() {
	t := &p.store.flushRate
	rest := t.next(p.began, p.worked+p.store.Config.Now()-p.rested)
	p.store.Locked(func() { t.rest = rest })
}

// next returns the rest that makes a flush take half of the time since the one before. Under full
// load that is zero, which keeps the tails small. It uses the shortest rest of the recent flushes,
// because load can return at once. Intervals alone would not do: a checkpoint causes an early flush,
// which also has less to write.
func (t *flushRate) next(began, worked int64) float64 {
	spare := (began-t.flushed)/2 - worked
	copy(t.allowed[1:], t.allowed[:])
	t.allowed[0], t.flushed = min(max(float64(spare)/float64(max(worked, 1)), 0), maxRest), began
	return slices.Min(t.allowed[:])
}

// headroom scales the rests. It is 1 up to the tail size that triggers a flush, and falls to 0 at
// Config.TailBytes, so that pushes never wait for a flush that is resting.
func (s *Store) headroom() float64 {
	tail := s.State.TailBytes.Load()
	return min(max(2-2*float64(tail)/float64(s.Config.TailBytes), 0), 1)
}
