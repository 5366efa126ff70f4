package deadletter

import (
	"cmp"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// sweep goes through the jobs of a partition in rounds. It passes over those that cannot move, so that they hold up no
// others, and begins another round as long as one of them may still move later.
type sweep struct {
	next     queend.Offset
	end      queend.Offset // the first job that was stored after the start of the task
	waits    bool          // this round has passed over a job that may move later
	repeated bool          // this is not the first round
}

// maxSkippedSpans bounds the leases that one hold of the lock passes over.
const maxSkippedSpans = 10_000

// sweepOf finds or begins the sweep of a partition. The caller holds the lock, here and below.
func (r *run) sweepOf(lookup *store.IDLookup, p *state.Partition) (s *sweep, ready bool) {
	if r.sweeps[p.ID] == nil {
		end, ready := lookup.FirstAt(p, r.Started+1)
		if !ready {
			return nil, false
		}
		r.sweeps[p.ID] = &sweep{end: end}
	}
	return r.sweeps[p.ID], true
}

// advance takes a sweep to an offset. Only the first round counts as progress, or a waiting task would never rest.
func (r *run) advance(s *sweep, to queend.Offset) {
	if !s.repeated && to > s.next {
		r.swept += int64(to - s.next)
	}
	s.next = max(s.next, to)
}

// seekJob takes the sweep past the jobs that are done or in flight, which need not be read, and returns where it is.
func (r *run) seekJob(from place) queend.Offset {
	s, now, skipped := from.sweep, r.svc.engine.Now(), 0
	r.advance(s, from.Next)
	next := from.Untouched()
	for span := range from.Cursor.Jobs().Overlapping(s.next, s.end) {
		if !span.Leased(now) || skipped == maxSkippedSpans {
			next = span.First
			break
		}
		s.waits = true
		skipped++
	}
	r.advance(s, next)
	return s.next
}

// moveJobs is moveAll for jobs.
func (r *run) moveJobs(from place, msgs []segment.Message) (done bool) {
	s := from.sweep
	for i := range msgs {
		m := &msgs[i]
		if m.Offset != s.next || m.Offset >= s.end {
			continue
		}
		if !from.Cursor.Parallel(from.partition) || !r.moveJob(from, m) { // the queue may be ordered again (P11)
			return false
		}
		r.advance(s, m.Offset+1)
		from.Position, _ = delivery.PositionOf(nil, from.group, from.partition) // the default group needs no lookup
	}
	if s.next < s.end {
		return false
	}
	done = !s.waits
	*s = sweep{end: s.end, repeated: true}
	return done
}

// moveJob moves a job if it can, and reports whether the next one has a chance.
func (r *run) moveJob(from place, m *segment.Message) (goOn bool) {
	job := from.CursorFor(from.group).Job(m.Offset)
	if job.Done || from.partition.CountFor(from.group.Name, m.Offset, m.Offset+1) == 0 {
		return true
	}
	if job.Leased(r.svc.engine.Now()) { // its receiver may yet delete it
		from.sweep.waits = true
		return true
	}
	refusal, full := r.move(from, m)
	othersGoElsewhere := r.Destination == "" && len(r.Origins) > 1
	switch {
	case full && !othersGoElsewhere:
		return false
	case full:
		from.sweep.waits = true
	case refusal != "":
		r.refusal = cmp.Or(r.refusal, refusal)
	default:
		r.passed++
	}
	return true
}
