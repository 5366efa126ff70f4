package consume

import (
	"iter"
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// jobSource is one of the two lines from which a claim takes jobs (P4).
type jobSource uint8

const (
	retries jobSource = iota
	newJobs
	jobSources
)

// jobCandidate is the part of a candidate that it needs if it delivers jobs.
type jobCandidate struct {
	reads   [jobSources]sourceRead
	charged int64 // the memory of what those have read
	edit    *state.JobEdit
	ends    []outcome.Entry // of the expired jobs and those that are given up

	areAllNew bool // the last selection has met no retry

	jobsToPass
}

// jobsToPass are the jobs that a claim takes out of the line without delivering them.
type jobsToPass struct {
	ranges    []state.DoneRange // removed, unmatched, or copies of runs
	unmatched int64
	cancelled []segment.Message
	expired   []segment.Message
	givenUp   []segment.Message // at the delivery limit (A3)
	damaged   []state.JobSpan   // with their delay
}

func (x *jobsToPass) count() int {
	return len(x.ranges) + len(x.cancelled) + len(x.expired) + len(x.givenUp) + len(x.damaged)
}

// prepare is popClaim.prepare for a candidate that delivers jobs.
func (pc *parallelClaim) prepare(c *candidate, maxBytes int64) popVerdict {
	c.msgs = nil
	if c.jobs == nil {
		c.read.end(c.group)
		c.jobs = new(jobCandidate)
	}
	c.jobs.jobsToPass = jobsToPass{}
	if a := pc.locate(c); a != actionDeliver {
		return popVerdict{action: a}
	}
	s := jobSelection{p: pc.pop, c: c, now: pc.svc.engine.Now(), bytes: maxBytes}
	s.hasCancels = pc.svc.state.HasCancels(c.partition)
	s.fill()
	c.jobs.areAllNew = s.met[retries] == 0
	v := pc.judge(&s)
	v.cutShort, v.unread = s.cutShort, s.unread
	return v
}

// locate is popClaim.locate with the hint. The time in that is left to the selection; see isDelayed.
func (pc *parallelClaim) locate(c *candidate) action {
	if a := pc.claim.locate(c); a != actionDeliver {
		return a
	}
	hint, learned := c.positionHint()
	if !learned {
		return actionDeliver
	}
	if known, seen := delivery.Of(c.group).Hints[c.partition.ID]; seen {
		hint.First, hint.Time = known.First, known.Time
	}
	return pc.claim.saveHint(c, hint)
}

// judge returns the verdict on what a selection has found.
func (pc *parallelClaim) judge(s *jobSelection) popVerdict {
	c := s.c
	passes := c.jobs.count() > 0
	switch nothing := len(c.msgs) == 0 && !passes; {
	case s.startReads(nothing):
		c.msgs = nil
		return popVerdict{action: actionLoad}
	case nothing && s.undecryptable != nil:
		return pc.claim.holdBack(c, *s.undecryptable)
	case nothing:
		return pc.withoutJobs(c)
	case s.unread && s.isLopsided():
		c.msgs = nil
		return popVerdict{action: actionRequeue}
	case len(c.msgs) == 0:
		return popVerdict{passesJobs: true}
	}
	pc.keepSpent(c)
	return popVerdict{passesJobs: passes, action: actionDeliver}
}

// withoutJobs is the verdict on a candidate that looked ready, but has yielded nothing.
func (pc *parallelClaim) withoutJobs(c *candidate) popVerdict {
	if err := c.jobs.failure(); err != nil {
		pc.pop.reader.putAside(c, err)
		if c.postponed {
			return popVerdict{action: actionRequeue}
		}
		return popVerdict{action: pc.locate(c)} // which reports the failure of the bucket
	}
	now := pc.svc.engine.Now()
	if pc.svc.delivery.Examine(c.partition, c.group, now) != delivery.Ready {
		return popVerdict{action: actionDrop}
	}
	if delivery.Unadvanced(c.partition, c.group, now) {
		pc.pop.picker.exhaust()
	}
	return popVerdict{action: actionRequeue}
}

// keepSpent leaves only the jobs that must be redriven, if there are any. A later claim delivers the others.
func (pc *parallelClaim) keepSpent(c *candidate) {
	spent := func(m segment.Message) bool { return pc.claim.isSpent(c, &m) }
	if pc.req.Receive != nil && slices.ContainsFunc(c.msgs, spent) {
		c.msgs = slices.DeleteFunc(c.msgs, func(m segment.Message) bool { return !spent(m) })
	}
}

// jobSelection puts the next jobs of a candidate into its msgs, as far as they are in memory.
type jobSelection struct {
	p     *popPlan
	c     *candidate
	now   int64
	bytes int64           // of payloads that the claim may still take
	lacks [jobSources]int // how many jobs it wants of each source, if it has met one that must be read
	taken [jobSources]int
	met   [jobSources]int64 // the jobs that the next take must skip

	cutShort, unread bool // for the verdict
	hasCancels       bool
	undecryptable    *queend.Offset // a job before which it has stopped

	source jobSource
	left   int  // the jobs that it still wants of that source
	begun  bool // it has taken or passed a new job
}

// spans yields the jobs of a source. It is one function for both, so that the loops over it allocate nothing.
func (c *candidate) spans(source jobSource, now int64) iter.Seq[state.JobSpan] {
	return func(yield func(state.JobSpan) bool) {
		if source == retries {
			delivery.Retries(c.partition, c.group, now, yield)
		} else {
			c.pos.NewJobs(c.group, c.partition, yield)
		}
	}
}

// fill makes the selection. Retries and new jobs get half of the batch each, and take turns at the front, where no
// limit of the response can cut them off.
func (s *jobSelection) fill() {
	c := s.c
	first, second := retries, newJobs
	if delivery.NewFirst(c.partition, c.group) {
		first, second = second, first
	}
	c.msgs = make([]segment.Message, 0, min(int64(c.max), c.pos.MostDeliverable(c.group, c.partition)))
	share := c.max - s.count(second, c.max/2)
	s.take(first, share)
	s.take(second, c.max-len(c.msgs))
	if s.taken[first] == share && len(c.msgs) < c.max { // jobs that were counted are delayed, expired or unmatched
		s.take(first, c.max-s.taken[second])
	}
}

// allowed returns how many of n jobs from a source fit below the bound of open jobs (P8).
func (s *jobSelection) allowed(source jobSource, n int) int {
	if source == retries {
		return n
	}
	return min(n, s.p.parallel.room(s.c.group))
}

// count counts the jobs of a source, up to a number.
func (s *jobSelection) count(source jobSource, most int) (n int) {
	most = s.allowed(source, most)
	for span := range s.c.spans(source, s.now) {
		n += int(span.Len())
		if n >= most {
			return most
		}
	}
	return n
}

// take takes jobs from a source until it has n of them. It goes on where it has last stopped.
func (s *jobSelection) take(source jobSource, n int) {
	n = s.allowed(source, n)
	s.source, s.left = source, n-s.taken[source]
	skip := s.met[source]
	for span := range s.c.spans(source, s.now) {
		if s.left == 0 || s.hasPassedEnough() {
			return
		}
		skipped := min(skip, span.Len())
		span.First, skip = span.First+queend.Offset(skipped), skip-skipped
		from, end := max(span.First, s.c.partition.Start), span.Last+1
		s.pass(span.First, min(from, end))
		for from < end && s.left > 0 {
			known := s.p.reader.knownJobs(s.c, source, from)
			if known.end == from {
				if after := s.setAside(&span, from); after > from {
					from = after
					continue
				}
				s.lacks[source], s.cutShort = n, true
				s.unread = s.unread || s.missesRead(source)
				return
			}
			if !s.takeRange(known, from, min(known.end, end), &span.JobState) {
				return
			}
			from = known.end
		}
	}
}

// takeRange takes the jobs in [from, end), which are all in one state, and reports whether it has reached the end.
// Those that are missing from msgs do not match the group's filter.
func (s *jobSelection) takeRange(msgs knownJobs, from, end queend.Offset, job *state.JobState) bool {
	for m := range msgs.all {
		if m.Offset >= end {
			break
		}
		s.c.jobs.unmatched += s.pass(from, m.Offset)
		if !s.takeOne(&m, job) {
			return false
		}
		from = m.Offset + 1
	}
	s.c.jobs.unmatched += s.pass(from, end)
	return true
}

// pass passes the jobs in [from, end), and returns their number.
func (s *jobSelection) pass(from, end queend.Offset) int64 {
	if from >= end {
		return 0
	}
	s.c.jobs.ranges = append(s.c.jobs.ranges, state.DoneRange{First: from, Last: end - 1})
	s.met[s.source] += int64(end - from)
	return int64(end - from)
}

func (s *jobSelection) hasPassedEnough() bool {
	enough := s.c.jobs.count() >= s.c.max+maxExpired
	s.cutShort = s.cutShort || enough
	return enough
}

// takeOne takes or passes a job, unless the claim must end before it.
func (s *jobSelection) takeOne(m *segment.Message, job *state.JobState) bool {
	c := s.c
	tooLarge := int64(len(m.Payload)) > s.bytes && len(c.msgs)+c.jobs.count() > 0
	if s.left == 0 || tooLarge || s.hasPassedEnough() || s.isDelayed(m) {
		return false
	}
	switch {
	case c.isSuperseded(s.p.svc.state, m.Offset), job.Deliveries == 0 && s.runsElsewhere(m.Offset):
		c.jobs.ranges = append(c.jobs.ranges, state.DoneRange{First: m.Offset, Last: m.Offset})
	case s.hasCancels && s.p.svc.state.IsCancelled(c.partition, c.group, m.Offset):
		c.jobs.cancelled = append(c.jobs.cancelled, *m)
	case job.Losses > 0 && delivery.JobAtLimit(c.partition, c.group, m.Offset, job):
		c.jobs.givenUp, s.cutShort = append(c.jobs.givenUp, *m), true
	case state.Expiry(m) <= s.now:
		c.jobs.expired = append(c.jobs.expired, *m)
	case s.p.svc.engine.Undecryptable(c.partition.Queue.Options.EncryptionEnabled, m):
		s.undecryptable = new(m.Offset)
		return false
	default:
		c.msgs = append(c.msgs, *m)
		s.left--
		s.taken[s.source]++
	}
	s.bytes -= int64(len(m.Payload))
	s.met[s.source]++
	return true
}

// runsElsewhere reports whether a message is a run that another group has yet to finish (WF5).
func (s *jobSelection) runsElsewhere(off queend.Offset) bool {
	all, p := s.p.svc.state, s.c.partition
	if len(p.Queue.Groups) == 1 || !all.HasPlacedRuns() {
		return false
	}
	run, _ := all.RunAt(p.Queue, state.Address{Partition: p.ID, Offset: off})
	owner := all.OwnerOf(&run)
	if owner == nil || owner == s.c.group {
		return false
	}
	pos, _ := delivery.PositionOf(nil, owner, p) // an estimate takes more messages to be pending
	return pos.IsPending(owner, p, off)
}

// isDelayed reports whether the options of the queue hold a new job back (R50, R51). The time of the first is kept as
// a hint, so that the partition does not look ready again.
func (s *jobSelection) isDelayed(m *segment.Message) bool {
	c, o := s.c, &s.c.partition.Queue.Options
	if s.source == retries || max(o.DelayedProcessing, o.WindowBuffer) == 0 {
		return false
	}
	if s.begun {
		return m.Time+o.DelayedProcessing*state.Second > s.now
	}
	s.begun = s.p.svc.delivery.VisibleAt(c.partition, delivery.Position{Next: m.Offset}, m.Time, true) <= s.now
	if !s.begun {
		hint := delivery.Hint{Seed: c.group.SeedFor(c.partition), Committed: c.pos.Committed}
		hint.First, hint.Time = m.Offset, m.Time
		delivery.Of(c.group).SetHint(c.partition.ID, hint)
	}
	return !s.begun
}

// missesRead reports whether a source lacks jobs and has had no read, although the pop has begun to claim. The claim of
// an earlier candidate can cause that, because its suspects exclude those that this one had counted on (A3).
func (s *jobSelection) missesRead(source jobSource) bool {
	return s.lacks[source] > 0 && !s.c.jobs.reads[source].finished && len(s.p.result.Messages) > 0
}

// isLopsided reports whether such a source has less than its half (P4).
func (s *jobSelection) isLopsided() bool {
	for source := range jobSources {
		if s.missesRead(source) && s.taken[source] < len(s.c.msgs)/2 {
			return true
		}
	}
	return false
}

// startReads reports whether the claim must wait for a read. It reads once for each source, so that jobs in memory
// cannot starve those on disk, and again only if it has nothing.
func (s *jobSelection) startReads(nothing bool) (waits bool) {
	if !nothing && len(s.p.result.Messages) > 0 { // the pop reads no more, and would take less urgent jobs instead
		return false
	}
	for source := range jobSources {
		r := &s.c.jobs.reads[source]
		mayRead := !r.finished || nothing
		if nothing && store.IsDamage(r.failure) { // another request has taken those jobs out of the line
			r.failure = nil
		}
		if s.lacks[source] > 0 && mayRead && r.failure == nil && !r.pending() {
			s.p.reader.startJobRead(s.c, source, s.c.spans(source, s.now), s.lacks[source])
		}
		waits = waits || r.pending()
	}
	return waits
}
