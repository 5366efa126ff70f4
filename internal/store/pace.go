package store

import (
	"slices"
	"syscall"

	"queend/internal/state"
)

// Flushes and merges want a whole processor for a quarter of a second every few
// seconds. Where processors are few, or a quota of processor time is shared with what
// commits need, everybody waits meanwhile. So the work is spread as far as the load
// leaves time for it: a job rests after each of its writes.

const (
	// maxRest is how much longer than it has worked a job rests at most.
	maxRest = 3
	// longStep is the most that counts as work between two rests, microseconds. What
	// took longer was held up, by the disk or a stop of the process, and is late already.
	longStep = state.Second / 10
	// paceBytes is the highest rate of a merge, bytes a second, so that commits find a
	// slow disk free half of the time. It is above what flushes bring for long, so merges
	// keep up.
	paceBytes = 96 << 20
	// yieldBytes of messages are about a tenth of a millisecond of a flush.
	yieldBytes = 32 << 10
)

// pacer spreads one job of the background. Times are microseconds.
type pacer struct {
	store  *Store
	began  int64
	rested int64   // when the last rest ended
	worked int64   // before it
	rest   float64 // for each microsecond of work
	bytes  int     // compressed since it last gave way
}

// pacer is for a job that begins now.
func (s *Store) pacer() *pacer {
	now := s.Config.Now()
	p := &pacer{store: s, began: now, rested: now}
	s.Locked(func() { p.rest = s.flushRate.rest })
	return p
}

// spread is to be called after each write. It rests.
func (p *pacer) spread(int) { p.pause(0) }

// pace is spread for jobs that can take their time: it also leaves the disk to others
// after n bytes were written or deleted.
func (p *pacer) pace(n int) { p.pause(int64(n) * state.Second / paceBytes) }

func (p *pacer) pause(least int64) {
	worked := p.store.Config.Now() - p.rested
	p.worked += worked
	rest := max(int64(p.rest*p.store.headroom()*float64(min(worked, longStep))), least)
	// A full disk takes no pushes, and these jobs are what makes room.
	if rest > 0 && !p.store.DiskIsFull() {
		p.store.rest(rest)
	}
	p.rested = p.store.Config.Now()
}

// yield is told the bytes of each message that is compressed, and now and then lets
// other threads have the processor. A sync sleeps two or three times, and each time the
// system may leave it behind a busy thread for milliseconds, with every client waiting.
// A flush that is behind keeps the processor: beside busy neighbours it would get little.
func (p *pacer) yield(n int) {
	if p.bytes += n; p.bytes < yieldBytes {
		return
	}
	p.bytes = 0
	if p.store.headroom() > 0 && !p.store.DiskIsFull() {
		p.store.yield()
	}
}

// yieldThread puts the thread behind the others that wait for its processor, if any do.
func yieldThread() {
	_, _, _ = syscall.RawSyscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) // it cannot fail
}

// flushRate is how fast tails have grown of late.
type flushRate struct {
	flushed int64    // when the last flush began
	between [4]int64 // the last flushes, the newest first
	rest    float64  // of jobs, for each microsecond that they work
}

// flushed ends the job of a flush and sets how much the next jobs rest.
func (p *pacer) flushed() {
	t := &p.store.flushRate
	rest := t.next(p.began, p.worked+p.store.Config.Now()-p.rested)
	p.store.Locked(func() { t.rest = rest })
}

// next is how much jobs rest after a flush: so much that it takes half of the time in
// which its tail has grown. Under full load that is nothing, and the tail stays as
// small as it can be. The load of a moment ago can be back at once, so the fastest of
// the last tails counts.
func (t *flushRate) next(began, worked int64) float64 {
	copy(t.between[1:], t.between[:])
	t.between[0] = began - t.flushed
	t.flushed = began
	spare := slices.Min(t.between[:])/2 - worked
	return min(max(float64(spare)/float64(max(worked, 1)), 0), maxRest)
}

// headroom is 1 while the tail is not larger than when a flush begins, and goes down to
// 0 at its full size: pushes must not come to wait for a flush that rests.
func (s *Store) headroom() float64 {
	tail := s.State.TailBytes.Load()
	return min(max(2-2*float64(tail)/float64(s.Config.TailBytes), 0), 1)
}
