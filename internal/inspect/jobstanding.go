package inspect

import (
	"cmp"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// This file has what parallel delivery adds to the standing of a partition and to a survey (P7).

// jobStanding describes the unfinished jobs of a group in one partition. Stored spans never change, so it may be used
// after the lock is released.
type jobStanding struct {
	delivery.JobCounts       // Delayed includes early and behind
	early              int64 // the jobs that delayedProcessing or windowBuffer holds back
	earlyState         PartitionState
	behind             int64 // the messages that wait for the open jobs after a switch back
	damage             jobDamage

	since   int64 // since when the next job has waited for a worker, or when the first early job will be ready
	delay   int64 // of the queue's options
	changes int64 // when the counts may change without an event

	// The examples may be nil. All but the first are chosen among sampledSpans.
	running *state.JobSpan // under the oldest lease
	failing *state.JobSpan // with the most failures
	unacked *state.JobSpan // with the most deliveries that did not fail, if those are blockedAttempts or more
	delayed *state.JobSpan // with the retry delay that ends first, and without a failure
}

// sampledSpans is how many of a partition's oldest spans a walk examines. Jobs in trouble soon become the oldest.
const sampledSpans = 32

// judgeJobs is judge for a cursor that delivers jobs and has a lag.
func (svc *Service) judgeJobs(
	s *standing, lookup *store.IDLookup, g *state.Group, pos delivery.Position, now, began int64,
) (sure bool) {
	p, o := s.partition, &g.Queue.Options
	j := &jobStanding{JobCounts: pos.CountJobs(g, p, now), changes: delivery.NextJobEnd(p, g), earlyState: Window}
	j.delay = delayOf(o)
	if o.DelayedProcessing > 0 {
		j.earlyState = Delayed
	}
	j.early, sure = svc.delivery.EarlyJobs(lookup, pos, g, p, began)
	j.Ready, j.Delayed = j.Ready-j.early, j.Delayed+j.early
	j.behind, j.damage = pos.BehindJobs(g, p), damageOf(pos, g, p)
	var exact bool
	s.next, j.since, exact = pos.LongestWaiting(lookup, g, p)
	if j.Ready > 0 {
		j.since = min(j.since, j.changes, now)
	}
	for j.running = range delivery.RunningJobs(p, g, now) {
		break
	}
	svc.sampleJobs(g, p, sampledSpans, func(span *state.JobSpan) { j.consider(span, now) })
	s.jobs = j
	s.state, s.until = svc.stoppedState(g, s.damaged && !j.passesDamage(), now)
	if s.state == "" {
		s.state, s.until = svc.jobState(s, g, now)
	}
	if j.early > 0 || s.state == ConcurrencyLimited || s.state == Isolated {
		j.changes = min(j.changes, now+state.Second)
	}
	matters := !exact && now-j.since >= silence
	return sure && !matters
}

// sampleJobs visits the oldest spans of a group in a partition, and that of its last failure.
func (svc *Service) sampleJobs(g *state.Group, p *state.Partition, spans int, visit func(*state.JobSpan)) {
	t := p.Cursors.Find(g.ID).Jobs()
	for span := range t.Overlapping(p.Start, p.End) {
		if spans == 0 {
			if f := svc.delivery.LastFailure(p, g); f != nil && f.Offset >= span.First && t.At(f.Offset) != nil {
				visit(t.At(f.Offset))
			}
			return
		}
		visit(span)
		spans--
	}
}

func unfailed(span *state.JobSpan) int64 { return int64(span.Deliveries - span.Failures) }

// consider makes a span an example of each kind of which it is the best so far.
func (j *jobStanding) consider(span *state.JobSpan, now int64) {
	if span.Failures > cmp.Or(j.failing, &state.JobSpan{}).Failures {
		j.failing = span
	}
	if span.Unacked && unfailed(span) >= blockedAttempts && unfailed(span) >= unfailed(cmp.Or(j.unacked, span)) {
		j.unacked = span
	}
	waits := span.Failures == 0 && !span.Unacked && span.Until > now && !j.damage.explains(span)
	if waits && span.Until <= cmp.Or(j.delayed, span).Until {
		j.delayed = span
	}
}

// jobState is the state of the jobs that are closest to a delivery.
func (svc *Service) jobState(s *standing, g *state.Group, now int64) (_ PartitionState, until int64) {
	j := s.jobs
	switch status, _ := svc.delivery.ReadinessOf(s.partition, g, now); {
	case j.Ready > 0 && status == delivery.Ready:
		return Ready, 0
	case j.Ready > 0 && status == delivery.Crowded:
		return ConcurrencyLimited, 0
	case j.Ready > 0 && status == delivery.Isolated:
		return Isolated, 0
	case j.running != nil:
		return Leased, j.running.Until
	case j.Delayed > j.early:
		return RetryDelay, j.changes
	}
	return j.earlyState, min(j.since, now+j.delay)
}

// part returns the standing of some of the jobs, as if they were alone in an ordered partition.
func (s *standing) part(jobs int64, head queend.Offset, is PartitionState, until int64) *standing {
	part := *s
	part.lag, part.head, part.state, part.until = jobs, head, is, until
	return &part
}

// jobSurvey is the part of a survey that is about jobs. Its tallies have the examples of jobStanding.
type jobSurvey struct {
	delivery.JobCounts
	running, failing, unacked, delayed, behind tally

	since           int64 // since when the first of the ready jobs has waited, or state.Never
	readyPartitions int
	claimable       int64            // the ready jobs that the limits of their keys allow
	byKey           map[string]int64 // the parts of claimable
}

// addJobs is add for a partition with jobs. None of them holds up another, so only storage can block it.
func (v *survey) addJobs(s *standing, now int64) {
	j, sum := s.jobs, &v.jobs
	sum.Add(j.JobCounts)
	v.lag, v.changes = v.lag+s.lag, min(v.changes, j.changes)
	if s.exact {
		v.oldest = min(v.oldest, s.oldest)
	}
	if j.early > 0 {
		v.addState(s.part(j.early, s.next, j.earlyState, min(max(j.since, now+state.Second), now+j.delay)), now)
	}
	sum.addExamples(s)
	if s.damaged {
		v.addDamagedJobs(s)
	}
	if j.Ready == 0 || s.state == Leased || s.state == RetryDelay {
		return
	}
	ready := s.part(j.Ready, s.next, s.state, s.until)
	ready.limits.Share = 0
	v.addState(ready, now)
	sum.since = min(sum.since, j.since)
	switch s.state {
	case Ready:
		v.oldestDue = min(v.oldestDue, s.unheldSince())
		sum.addClaimable(s)
	case Unavailable:
		if !s.damaged {
			v.blocked++
		}
		v.unavailable.add(ready, j.Ready, j.Ready)
	}
}

func (sum *jobSurvey) addExamples(s *standing) {
	j := s.jobs
	if j.running != nil {
		sum.running.add(s, j.Running, -j.running.Claimed)
	}
	if j.Failing > 0 {
		sum.failing.add(s, j.Failing, int64(cmp.Or(j.failing, &state.JobSpan{}).Failures))
	}
	if j.unacked != nil {
		sum.unacked.add(s, j.unacked.Len(), unfailed(j.unacked))
	}
	if j.delayed != nil {
		sum.delayed.add(s, max(j.Delayed-j.early-j.behind-j.damage.jobs, j.delayed.Len()), -j.delayed.Until)
	}
	if j.behind > 0 {
		sum.behind.add(s, j.behind, j.behind)
	}
}

func (sum *jobSurvey) addClaimable(s *standing) {
	n, key := s.jobs.Ready, s.limits.Key
	if s.limits.Room > 0 { // a ready partition has room, if it has a policy
		if sum.byKey == nil {
			sum.byKey = map[string]int64{}
		}
		n = max(min(n, int64(s.limits.Room)-sum.byKey[key]), 0)
		sum.byKey[key] += n
	}
	sum.readyPartitions++
	sum.claimable += n
}

// describeJobs completes a row, and returns its stored error. The counts of retries are those of the oldest job.
func (svc *Service) describeJobs(row *GroupPartition, s *standing) (stored string) {
	j, head := s.jobs, s.cursor.Jobs().At(s.head)
	row.Jobs, row.LeasedMessages = j.JobCounts, j.Running
	if j.running != nil {
		row.Holder = svc.delivery.HolderOf(j.running.Lease, j.running.Worker.String())
	}
	if head == nil {
		return ""
	}
	row.RetryCount, row.Attempts = int64(head.Failures), int64(head.Deliveries)
	return head.Error.String()
}
