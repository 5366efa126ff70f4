package inspect

import (
	"context"
	"slices"

	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// survey sums up the standing of a group on all partitions of its queue.
type survey struct {
	lag       int64
	oldest    int64 // timestamp of the oldest message that is not done, if lag > 0
	oldestDue int64 // like oldestWaiting, if ready or leased and since no limit holds them; may be an estimate
	blocked   int   // the number of blocked partitions; see standing.blocked
	changes   int64 // when a lease or delay next ends or a lease becomes too old, or state.Never
	reads     int   // partitions that were read from disk

	oldestWaiting int64 // like oldest without the partitions that are running, or state.Never

	// The partitions in each condition. The comment says which of them is the example.
	backlog     tally // the largest lag
	ready       tally // the head that has waited longest for a worker
	outranked   tally // the same, among the ready ones that have been passed over for a minute
	leased      tally // the lease under which the cursor has been still for longest
	holding     tally // the same, among the leases behind which messages wait
	running     tally // the same, among the leases that cover the whole lag
	retryDelay  tally // the delay that ends first; the same for delayed, window and isolated
	delayed     tally
	window      tally
	isolated    tally
	crowded     tally // the largest lag
	damaged     tally // the largest lag
	unavailable tally // the largest lag
	failing     tally // a blocked one with the most failures
	unsettled   tally // the most deliveries
	passed      tally // the most messages from before the group's start, if known; this tally counts those messages

	pausedKeys, rateLimited, concurrencyLimited heldTally
	readyShares                                 float64 // the sum of delivery.Outlook.Share over the ready partitions
	limited                                     bool    // a limit holds some message, or has held it

	jobs          jobSurvey
	oldestOrdered int64 // like oldestWaiting without jobs; may be an estimate

	delivered bool // the group has received a message
}

// tally counts the partitions in some condition and their messages, and keeps one as an example.
type tally struct {
	partitions int
	messages   int64
	example    standing
	score      int64

	jobPartitions int   // the part of partitions that has jobs
	jobs          int64 // and that of messages
}

// add counts a partition, and makes it the example if no earlier one had as high a score.
func (t *tally) add(s *standing, messages, score int64) {
	if t.partitions == 0 || score > t.score {
		t.example, t.score = s.detach(), score
	}
	t.partitions++
	t.messages += messages
	if s.jobs != nil {
		t.jobPartitions++
		t.jobs += messages
	}
}

// amount returns the counts in words. The partitions of jobs are left out, because users know only their pools.
func (t *tally) amount() string {
	ordered := count(t.messages-t.jobs, "message") + " in " + count(t.partitions-t.jobPartitions, "partition")
	switch t.jobPartitions {
	case 0:
		return ordered
	case t.partitions:
		return count(t.jobs, "job")
	}
	return count(t.jobs, "job") + " and " + ordered
}

// oldestCandidates is how many heads a survey reads to find the oldest, among those whose timestamp
// is only on disk. It chooses them by their estimates.
const oldestCandidates = 16

// survey walks over the partitions of a group's queue.
func (svc *Service) survey(ctx context.Context, g *state.Group) (*survey, error) {
	v := &survey{oldest: state.Never, oldestDue: state.Never, changes: state.Never, oldestOrdered: state.Never}
	v.oldestWaiting, v.jobs.since = state.Never, state.Never
	var key ranked
	// Long jobs have the oldest heads, and must not crowd out those that wait.
	waiting, running := newFirstRows(oldestCandidates, byRank), newFirstRows(oldestCandidates, byRank)
	addSums := func(sums *state.GroupSums) {
		v.delivered = sums.Delivered > 0
		v.passed = tally{partitions: sums.Passed, messages: sums.PassedMessages}
		if p := svc.state.Partitions.Peek(sums.PassedExample); p != nil {
			v.passed.example.partition, v.passed.score = p, p.Retained()
		}
	}
	reads, err := svc.walk(ctx, g, "", addSums, func(s *standing, now int64) {
		v.add(s, now)
		v.addStart(g, s)
		if s.lag > 0 && !s.exact {
			key = ByAge.rank(s)
			if s.running {
				running.offer(&key)
			} else {
				waiting.offer(&key)
			}
		}
	})
	for _, c := range slices.Concat(waiting.rows(), running.rows()) {
		reads++
		if err == nil {
			err = svc.examine(engine.TaskOf(ctx), g, c.partition, nil, func(s *standing, _ int64) {
				if s.lag > 0 {
					v.addOldest(s)
				}
			})
		}
	}
	if !v.delivered { // after the walk, during which a partition may have been removed
		svc.engine.LockedFor(engine.TaskOf(ctx), func() { v.delivered = svc.state.ConsumedEarlier(g) })
	}
	v.reads = reads
	return v, err
}

// addOldest notes the timestamp of a head.
func (v *survey) addOldest(s *standing) {
	v.oldest = min(v.oldest, s.oldest)
	if !s.running {
		v.oldestWaiting = min(v.oldestWaiting, s.oldest)
	}
}

// addLeased counts an ordered partition with a live lease.
func (v *survey) addLeased(s *standing, now int64) {
	v.leased.add(s, s.lag, -s.stillSince())
	changes := s.stillSince() + blockedLease
	if s.running {
		v.running.add(s, s.lag, -s.stillSince())
		changes = s.lastingFrom()
	} else if s.lag > 0 {
		v.holding.add(s, s.lag, -s.stillSince())
	}
	if changes > now {
		v.changes = min(v.changes, changes)
	}
}

// addState counts a partition, or a part of its jobs, by its state.
func (v *survey) addState(s *standing, now int64) {
	if s.until != 0 {
		v.changes = min(v.changes, s.until)
	}
	switch s.state {
	case Ready:
		v.ready.add(s, s.lag, -s.unheldSince())
		v.readyShares += s.limits.Share
		if s.justFreed(now) {
			v.addJustFreed(s)
		}
		if s.outrankedBy > 0 {
			v.outranked.add(s, s.lag, -s.unheldSince())
		}
	case KeyPaused:
		v.pausedKeys.add(s)
	case RateLimited:
		v.rateLimited.add(s)
	case ConcurrencyLimited:
		if s.limits.HeldBy == "" { // by the bound of open jobs, and not by a policy
			v.crowded.add(s, s.lag, s.lag)
		} else {
			v.concurrencyLimited.add(s)
		}
	case Leased:
		v.addLeased(s, now)
	case RetryDelay:
		if !s.failing {
			v.retryDelay.add(s, s.lag, -s.until)
		} else if s.longRetry(now) {
			v.changes = min(v.changes, s.until-lateAfter+1)
		}
	case Delayed:
		v.delayed.add(s, s.lag, -s.until)
	case Isolated:
		v.isolated.add(s, s.lag, -s.until)
	case Window:
		v.window.add(s, s.lag, -s.until)
	}
}

func (v *survey) add(s *standing, now int64) {
	if s.jobs != nil {
		v.addJobs(s, now)
		return
	}
	v.addState(s, now)
	if s.lag == 0 {
		return
	}
	v.lag += s.lag
	v.limited = v.limited || s.limits.HeldBy != "" || s.limits.Freed > s.oldest
	v.backlog.add(s, s.lag, s.lag)
	if s.exact {
		v.addOldest(s)
	}
	if !s.running {
		v.oldestOrdered = min(v.oldestOrdered, s.oldest)
		if s.state == Ready || s.state == Leased {
			v.oldestDue = min(v.oldestDue, s.unheldSince())
		}
	}
	if s.blocked(now) {
		v.blocked++
	}
	switch {
	case s.damaged:
		v.damaged.add(s, s.lag, s.lag)
	case s.state == Unavailable:
		v.unavailable.add(s, s.lag, s.lag)
	case s.unsettled():
		v.unsettled.add(s, s.lag, s.unfailed())
	case s.stuckOnFailure(now):
		v.failing.add(s, s.lag, s.inflight().Retry)
	case s.failing:
		v.failing.add(s, s.lag, 0)
	}
}

// addStart counts the stored messages that the group has passed over because it started after
// them. That is known only of partitions from which it has received nothing: on the others, it may
// have been moved back and have consumed them.
func (v *survey) addStart(g *state.Group, s *standing) {
	p := s.partition
	delivered := s.cursor != nil && s.cursor.LastDelivery > 0
	v.delivered = v.delivered || delivered
	if delivered || g.SeedFor(p) <= p.Created || s.head <= p.Start {
		return
	}
	first := min(s.head, p.End) // a position may lie past the end
	if committed, known := store.ImpliedOffset(g, p, nil); known {
		first = min(first, committed+1) // a seek may have passed over later ones
	}
	if n := int64(first - p.Start); n > 0 {
		v.passed.add(s, n, n)
	}
}

// oldestAge returns the age of the oldest message that is not done, or 0.
func (v *survey) oldestAge(now int64) int64 { return max(now-v.oldest, 0) }

// hasJobs reports whether some of the lag is jobs.
func (v *survey) hasJobs() bool { return v.jobs.Ready+v.jobs.Running+v.jobs.Delayed > 0 }

// longestWait is oldestAge without the partitions that are running. A job counts only while it is ready, and since
// then. It is 0 only if nothing waits.
func (v *survey) longestWait(now int64) int64 {
	since := v.oldestWaiting
	if v.hasJobs() {
		since = min(v.oldestOrdered, v.jobs.since)
	}
	if since == state.Never {
		return 0
	}
	return max(now-since, 1)
}

// unattended reports whether messages are ready while no worker is busy. A worker that holds a lease
// is taken to be busy, until that lease has become a problem. After a limit, workers get a moment to return.
func (v *survey) unattended(now int64) bool {
	busy := v.leased.partitions > 1 || v.running.partitions > 0
	if !busy && v.leased.partitions == 1 {
		busy = now-v.leased.example.stillSince() < blockedLease
	}
	return v.ready.partitions > 0 && !busy && v.jobs.Running == 0 && !v.ready.example.justFreed(now)
}
