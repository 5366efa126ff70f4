package delivery

import (
	"math"
	"slices"

	"queend"
	"queend/internal/state"
)

// A partition supplies a group with retries and with new jobs. Its readiness and its claims both follow from the
// functions here, so a pop is empty only if no job is deliverable (P3).

// Retries yields the jobs that may be claimed again now. One that is to be given up comes first. Of the suspects, it
// has only as many as may run together (A3). They come before the other retries if they have waited longer.
func Retries(p *state.Partition, g *state.Group, now int64, yield func(state.JobSpan) bool) {
	x := indexOf(p, g)
	if x.blamed != nil && !yield(*x.blamed) {
		return
	}
	others := retryLine{rank: 0, room: math.MaxInt32}
	lines := [2]retryLine{others}
	if suspect, room, _ := nextSuspects(x, g, now); suspect != nil {
		lines[1] = retryLine{suspect.Losses, room}
		if byEnd(suspect, x.firstDue(0)) {
			slices.Reverse(lines[:])
		}
	}
	if lines[0].each(x, yield) {
		lines[1].each(x, yield)
	}
}

// retryLine is the first due jobs of one rank.
type retryLine struct {
	rank int32
	room int64
}

func (l retryLine) each(x *jobIndex, yield func(state.JobSpan) bool) (more bool) {
	for span := range x.dueWith(l.rank) {
		switch {
		case l.room <= 0:
			return true
		case span == x.blamed:
			continue
		case !yield(span.Within(span.First, span.First+queend.Offset(l.room))):
			return false
		}
		l.room -= span.Len()
	}
	return true
}

// jobsEnd returns where the jobs of a partition end. If it is ordered again, the later messages wait for the open jobs
// (P11).
func (pos Position) jobsEnd(p *state.Partition) queend.Offset {
	if p.HoldsJobs() {
		return p.End
	}
	return pos.Untouched()
}

// NewJobs yields the jobs that were never delivered, in the order of their pushes. Their delays and the bound of open
// jobs are left to the caller.
func (pos Position) NewJobs(g *state.Group, p *state.Partition, yield func(state.JobSpan) bool) {
	for span := range indexOf(p, g).dueWith(rankNew) {
		if !yield(*span) {
			return
		}
	}
	for from, end := range p.RangesFor(g.Name, pos.Untouched(), pos.jobsEnd(p)) {
		if !yield(state.JobSpan{First: from, Last: end - 1}) {
			return
		}
	}
}

// FirstNew returns the offset of the first of NewJobs. Without any, it is at least the end of the partition.
func (pos Position) FirstNew(g *state.Group, p *state.Partition) queend.Offset {
	if first := indexOf(p, g).due.first(); first != nil && rankOf(first) == rankNew {
		return max(first.First, p.Start)
	}
	if !p.HoldsJobs() {
		return p.End
	}
	return p.Reservations().Next(g.Name, max(pos.Untouched(), p.Start))
}

// NewFirst reports whether it is the turn of the new jobs to begin a claim (P4).
func NewFirst(p *state.Partition, g *state.Group) bool { return indexOf(p, g).newFirst }

// NoteTurn records whether a claim begins with a retry.
func NoteTurn(p *state.Partition, g *state.Group, retry bool) {
	if x := Of(g).jobs.find(p); x != nil {
		x.newFirst = retry
	}
	if s := Of(g).scheduled; s != nil && s.lastRetry == p {
		s.lastRetry = nil
	}
	change := -1
	if retry {
		change = 1
	}
	Of(g).retryLead = min(max(Of(g).retryLead+change, 0), maxRetryLead)
}

const maxRetryLead = 256

// retryGoesFirst reports whether a partition must pass the other ready ones. The backlog of a queue that was spread
// lies in thousands of them, and a retry would wait for all (P4).
func retryGoesFirst(p *state.Partition, g *state.Group) bool {
	if indexOf(p, g).firstDue(0) == nil || Of(g).retryLead == maxRetryLead {
		return false
	}
	return state.IsNumbered(p.Name)
}

// putRetryForward puts such a partition behind the retries that were due before.
func (s *scheduled) putRetryForward(p *state.Partition) {
	if s.lastRetry == nil || !s.PutAfter(p, s.lastRetry) {
		s.PutFirst(p, s.PriorityOf(p))
	}
	s.lastRetry = p
}

// Unadvanced reports whether leases or delays have ended that Retries does not know of yet. Examine catches up in
// steps.
func Unadvanced(p *state.Partition, g *state.Group, now int64) bool {
	return indexOf(p, g).nextEnd() <= now
}

// examineJobs is Examine for a cursor that delivers jobs.
func (d *Dispatcher) examineJobs(p *state.Partition, g *state.Group, now int64) Readiness {
	expired := d.advance(p, g, now)
	if s := Of(g).scheduled; s != nil && expired {
		s.SetLeased(p, int32(indexOf(p, g).running), now)
	}
	status, due := d.jobReadiness(p, g, now)
	d.lineUpJobs(p, g, status, now)
	if status == Crowded {
		Of(g).crowded.add(p.ID)
	}
	if due != 0 {
		d.Arm(p, g, due)
	}
	if expired {
		d.callSuspects(g)
	}
	return status
}

// jobReadiness is ReadinessOf for such a cursor. Even a ready one must be examined again when a lease ends.
func (d *Dispatcher) jobReadiness(p *state.Partition, g *state.Group, now int64) (status Readiness, due int64) {
	x := indexOf(p, g)
	if x.nextEnd() <= now {
		return Ready, now + 1
	}
	status, due = d.newJobReadiness(p, g, now)
	if end := x.nextEnd(); end != state.Never {
		due = min(due, nextLeaseCheck(end, now))
	}
	if retry := x.firstDue(0); retry != nil {
		suspect, _, heldUntil := nextSuspects(x, g, now)
		due = min(due, heldUntil)
		if retry.Losses == 0 || suspect != nil || x.blamed != nil {
			status = Ready
		} else if status == Idle || status == Waiting {
			status = Isolated
		}
	}
	switch {
	case due == state.Never:
		return status, 0
	case status == Idle:
		return Waiting, due
	}
	return status, due
}

// newJobReadiness leaves the retries out. due is state.Never if no time changes the result.
func (d *Dispatcher) newJobReadiness(p *state.Partition, g *state.Group, now int64) (status Readiness, due int64) {
	pos, exact := PositionOf(nil, g, p)
	first := pos.FirstNew(g, p)
	switch {
	case !exact:
		return Ready, state.Never
	case first >= p.End:
		return Idle, state.Never
	case d.JobRoom(g) == 0:
		return Crowded, now + recheckCrowded
	}
	if due := d.nextVisibleAt(p, g, Position{Next: first}); due > now {
		return Waiting, due
	}
	return Ready, state.Never
}

// MostDeliverable returns an upper bound of the jobs that pops could claim now.
func (pos Position) MostDeliverable(g *state.Group, p *state.Partition) int64 {
	return indexOf(p, g).waiting + int64(max(p.End-max(pos.Untouched(), p.Start), 0))
}

// maxWoken is how many pops one partition wakes at once.
const maxWoken = 64

// jobStanding returns what the scheduler must know of a cursor that delivers jobs.
func jobStanding(p *state.Partition, g *state.Group, status Readiness) KeyStanding {
	is := KeyStanding{Ready: status == Ready, Leased: int32(indexOf(p, g).running)}
	if is.Ready {
		pos, _ := PositionOf(nil, g, p)
		further := max(pos.MostDeliverable(g, p)-1, 0) / int64(max(Of(g).JobBatch, 1))
		is.Priority, is.MorePops = PriorityOf(g, p), uint8(min(further, maxWoken-1))
	}
	return is
}

// jobPriority is PriorityOf for such a cursor.
func (pos Position) jobPriority(g *state.Group, p *state.Partition) uint8 {
	retry, isolation := indexOf(p, g).firstDue(0), Of(g).isolation
	yields := retry != nil && isolation != nil && int64(retry.Losses) > isolation.waiting.fewestLosses()
	if retry == nil || yields {
		return p.PriorityFrom(pos.FirstNew(g, p))
	}
	return p.PriorityFrom(pos.Next)
}

// leaseStep is the interval of the early lease checks. It equals a slot of the timing wheel, so
// all checks of one interval share a wake-up.
const leaseStep = 1 << 16

// nextLeaseCheck returns when to examine a lease that ends at until. The first check is up to 65
// ms early and shared with other leases. Only a lease that is still held then gets a timer for its
// exact end. Otherwise every pop would cause one more wake-up, long after its ack.
func nextLeaseCheck(until, now int64) int64 {
	if early := until - until%leaseStep; early > now {
		return early
	}
	return until
}
