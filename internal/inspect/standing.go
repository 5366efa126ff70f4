package inspect

import (
	"cmp"
	"errors"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// PartitionState says why a group does or does not get the messages of a partition.
type PartitionState string

// The states of a partition. If several apply, the first in this list is shown.
const (
	Leased     PartitionState = "leased"
	Idle       PartitionState = "idle"
	Damaged    PartitionState = "damaged"
	Paused     PartitionState = "paused" // the group is paused, or pop maintenance is on
	RetryDelay PartitionState = "retry_delay"
	Delayed    PartitionState = "delayed"  // by delayedProcessing
	Window     PartitionState = "window"   // by windowBuffer
	Isolated   PartitionState = "isolated" // from other messages that may have crashed a worker

	KeyPaused          = PartitionState(delivery.ByPause)
	RateLimited        = PartitionState(delivery.ByRate)
	ConcurrencyLimited = PartitionState(delivery.ByConcurrency)

	Unavailable PartitionState = "storage_unavailable" // its next message is offloaded, and the bucket fails
	Ready       PartitionState = "ready"
)

// standing is the position of one group on one partition at one moment. Stored cursors and the
// names of partitions never change, so the result of detach may be used after the lock is released.
type standing struct {
	partition *state.Partition
	cursor    *state.Cursor // nil if the position is implied
	head      queend.Offset // the first message that is not done
	next      queend.Offset // the message that a pop would read first, if lag > 0
	lag       int64
	oldest    int64 // timestamp of the head if lag > 0; an estimate unless exact is set
	exact     bool
	state     PartitionState
	until     int64 // when the state ends by itself, or 0
	damaged   bool  // the head is unreadable; this and failing do not depend on state
	lost      bool  // the damage is a lost object

	undecryptable bool // the damage is a missing key

	failing  bool  // a message that is not done has been acked as failed
	failures int64 // the failures of that message, or if they are unknown those of the partition
	move     delivery.Move
	limits   delivery.Outlook // zero unless a flow policy applies

	// These are false if the lag consists of jobs.
	running bool // a live lease covers the whole lag, so no message waits
	lasting bool // and it has outlasted the queue's leaseTime, so earlier deliveries no longer count against it

	outrankedBy uint8 // the priority for which it has been passed over for a minute, or 0

	jobs *jobStanding // nil unless the lag consists of jobs; failing, failures and move are then zero
}

// detach returns a copy that does not point into the view of a packed partition.
func (s *standing) detach() standing {
	own := *s
	own.partition = s.partition.Detach()
	if s.cursor != nil && s.partition.IsCopy() {
		own.cursor = new(*s.cursor)
	}
	return own
}

// inflight returns the lease and the retry counts, which are zero if there are none.
func (s *standing) inflight() *state.Inflight { return s.cursor.InflightOrZero() }

// waitingSince is oldest without the jobs that are running or delayed. A retry counts as if it had been pushed anew.
func (s *standing) waitingSince() int64 {
	if s.jobs != nil {
		return s.jobs.since - s.jobs.delay
	}
	return s.oldest
}

// The thresholds at which a partition counts as blocked. Both count from the last move of its cursor.
const (
	blockedAttempts = 3                // deliveries that neither completed nor failed
	blockedLease    = 5 * state.Minute // how long a lease has been held
)

// unsettled reports whether the head keeps being delivered without an ack that completes or fails it.
func (s *standing) unsettled() bool {
	f := s.inflight()
	if s.partition.Queue.Options.RetryPerMessage && f.Retry > 0 {
		return false // Retry leaves out the failures of earlier messages, which Attempts has counted
	}
	return s.lag > 0 && !s.lasting && s.unfailed() >= blockedAttempts && s.head <= f.AttemptEnd
}

// unfailed returns how often the head has been delivered without a failure.
func (s *standing) unfailed() int64 {
	return s.inflight().Attempts - s.inflight().Retry - s.move.Unfailed
}

// stillSince returns when the lease began, or when the cursor last moved under it.
func (s *standing) stillSince() int64 { return max(s.inflight().Claimed, s.move.At) }

// longRetry reports whether the next attempt is so far away that the messages will be late.
func (s *standing) longRetry(now int64) bool {
	return s.state == RetryDelay && s.until-now >= lateAfter
}

// stuckOnFailure reports whether a failing message holds up the partition. It does not if the cursor
// has moved in the last delivery, or if this is the first failure since the cursor moved.
func (s *standing) stuckOnFailure(now int64) bool {
	if !s.failing || s.lasting {
		return false
	}
	committed := s.cursor.Committed
	moving := committed >= s.inflight().AttemptStart || s.failures < repeatedFailures && committed != queend.NoOffset
	return !moving || s.longRetry(now)
}

// blocked reports whether something is wrong with the head, so that the messages behind it wait. Only storage can block
// jobs, whose cursor has no lease, retries or attempts of its own.
func (s *standing) blocked(now int64) bool {
	return s.damaged || s.state == Unavailable || s.stuckOnFailure(now) || s.unsettled() || s.stuckOnLease(now)
}

// stuckOnLease reports whether messages wait behind a lease under which the cursor has been still for too long.
func (s *standing) stuckOnLease(now int64) bool {
	return s.state == Leased && s.cursor.HasLease() && !s.running && now-s.stillSince() >= blockedLease
}

// lastingFrom returns when the lease will have outlasted the queue's leaseTime. Until then, a message that keeps
// crashing its worker looks like one that runs, because it is leased again as soon as its lease expires.
func (s *standing) lastingFrom() int64 {
	seconds := cmp.Or(s.partition.Queue.Options.LeaseTime, state.ImplicitLeaseSeconds)
	return s.inflight().Claimed + min(seconds, state.Day/state.Second)*state.Second
}

// judge fills in s from memory and from what lookup, which may be nil, has loaded. It returns false
// if the lag or the state rests on an estimate that a load would replace. The caller holds the lock.
// began is the time of the first attempt, because a repeated lookup must use the same.
func (svc *Service) judge(
	s *standing, lookup *store.IDLookup, g *state.Group, p *state.Partition, now, began int64,
) (sure bool) {
	pos, sure := delivery.PositionOf(lookup, g, p)
	if !pos.Cursor.Leased(now) {
		pos.Cursor = pos.Cursor.Within(p.Start)
	}
	*s = standing{partition: p, cursor: pos.Cursor, head: pos.Next, lag: pos.Lag(g, p), state: Idle}
	if s.lag > 0 {
		s.oldest, s.exact = p.EstimateTimestamp(s.head)
		if !s.exact && p.LastPush+delayOf(&p.Queue.Options) > now {
			sure = svc.readOldest(s, lookup) && sure // the exact timestamp decides whether the head is held back
		}
		if err := delivery.Of(g).Damaged[p.ID]; err != nil && !errors.Is(err, store.ErrUnavailable) {
			s.damaged, s.lost = true, store.IsBucketFailure(err)
			s.undecryptable = engine.IsKeyRefusal(err)
		}
	}
	if s.lag > 0 && s.cursor.Parallel(p) {
		sure = svc.judgeJobs(s, lookup, g, pos, now, began) && sure
	} else if s.lag > 0 {
		svc.judgeOrdered(s, g, pos, now)
	}
	if s.cursor.Leased(now) {
		s.state, s.until = Leased, s.cursor.Inflight.LeaseUntil
		s.running = s.lag > 0 && pos.Leased(g, p, now) >= s.lag
		s.lasting = s.running && now >= s.lastingFrom()
	}
	s.applyLimits(g, now)
	if s.state == Ready && svc.store.Objects.Unavailable(p, s.next) {
		s.state = Unavailable
	}
	s.applyPriorities(g, now)
	return sure
}

// judgeOrdered is judge for an ordered cursor with a lag, disregarding its lease.
func (svc *Service) judgeOrdered(s *standing, g *state.Group, pos delivery.Position, now int64) {
	p := s.partition
	s.next, s.move = s.head, delivery.Of(g).Moves[p.ID]
	if g.Conflation { // it gets only the newest message
		s.next = p.End - 1
	}
	if s.inflight().Retry > 0 && pos.Redelivers() {
		s.failing, s.failures = true, s.inflight().Retry
		if f := svc.delivery.LastFailure(p, g); f != nil {
			s.failing, s.failures = f.Offset >= s.head && !s.cursor.Marks().IsDone(f.Offset), f.Count
		}
	}
	s.state, s.until = svc.stoppedState(g, s.damaged, now)
	if s.state == "" {
		s.state, s.until = svc.orderedState(s, g, pos, now)
	}
}

// stoppedState returns the state of a partition from which nothing can be delivered, or else "".
func (svc *Service) stoppedState(g *state.Group, unreadable bool, now int64) (_ PartitionState, until int64) {
	switch {
	case unreadable:
		return Damaged, 0
	case svc.state.PopMaintenance:
		return Paused, 0
	case g.Paused(now):
		return Paused, pauseEnd(g)
	}
	return "", 0
}

// orderedState is the state of the head.
func (svc *Service) orderedState(
	s *standing, g *state.Group, pos delivery.Position, now int64,
) (_ PartitionState, until int64) {
	due := svc.delivery.VisibleAt(s.partition, pos, s.oldest, true)
	isolated := pos.IsolatedUntil(g, s.partition)
	switch delay := g.Queue.Options.DelayedProcessing * state.Second; {
	case due <= now && isolated > now:
		return Isolated, isolated
	case due <= now:
		return Ready, 0
	case s.inflight().NotBefore > now:
		return RetryDelay, due
	case delay > 0 && s.oldest+delay > now:
		return Delayed, due
	}
	return Window, due
}

// pauseEnd returns when the pause of a group ends, or 0 if it lasts until the group is resumed.
func pauseEnd(g *state.Group) int64 {
	if g.PausedUntil >= state.Never {
		return 0
	}
	return g.PausedUntil
}

// readOldest replaces the estimate of the head's timestamp, unless the lookup must load first.
func (svc *Service) readOldest(s *standing, lookup *store.IDLookup) (ready bool) {
	if s.lag == 0 || s.exact {
		return true
	}
	if at, ready := lookup.TimeAt(s.partition, s.head); ready {
		s.oldest, s.exact = at, true
	}
	return s.exact
}
