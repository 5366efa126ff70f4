package consume

import (
	"cmp"
	"log/slog"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/sched"
)

// timedOut is the error of a message whose lease has reached its limit (A21).
const timedOut = "timed out"

const (
	// timeoutStep is how many jobs one record fails. Each may become a dead letter.
	timeoutStep = 64

	// The pause after a walk over the leases grows with their number.
	shortestWalkPause = 50 * state.Millisecond
	walkPausePerLease = 2 // microseconds
)

// timeouts says when TimeOut must next walk over the leases. A timer for each would stay in the wheel long after its
// ack. Without overdue leases, there is about one walk for each maxRunSeconds.
type timeouts struct {
	Signal chan struct{} // receives when TimeOut has work

	engine *engine.Engine
	kind   uint8
	due    int64 // no limit is earlier; 0 until the first walk; the state lock guards it
}

func (t *timeouts) init(e *engine.Engine) {
	t.Signal, t.engine = make(chan struct{}, 1), e
	t.kind = e.Wheel.Register(func(int64, sched.Key) { engine.Notify(t.Signal) })
}

func (t *timeouts) checkAt(due int64) {
	if due < t.due {
		t.due = due
		t.engine.Wheel.Schedule(due, sched.Key{Kind: t.kind})
	}
}

// QueueChanged lets a new limit reach the leases that are live. The caller holds the lock.
func (t *timeouts) QueueChanged(q *state.Queue) {
	if q.Options.MaxRunSeconds > 0 {
		t.checkAt(t.engine.Now())
	}
}

// TimeOut fails the messages of the leases that have reached their limits, as their workers' acks would.
func (svc *Service) TimeOut() {
	var overdue []leasePart
	svc.engine.LockedFor(engine.TaskTimeouts, func() { overdue = svc.findOverdue() })
	slices.SortFunc(overdue, func(a, b leasePart) int { // a simulation needs a fixed order
		return cmp.Or(cmp.Compare(a.Partition.ID, b.Partition.ID), slices.Compare(a.lease[:], b.lease[:]))
	})
	for _, held := range overdue {
		for from := queend.Offset(0); from != queend.NoOffset && !svc.engine.Tasks.Stopping(); {
			var err error
			from, err = svc.failSome(held, from)
			if err != nil { // the lease cannot be renewed, so it expires
				svc.engine.Tasks.LogFailure(slog.LevelError, "timeouts: reading a message failed", err)
				break
			}
		}
	}
}

// findOverdue walks over the leases if one may have reached its limit. It releases the lock now and then.
func (svc *Service) findOverdue() (overdue []leasePart) {
	if !svc.engine.Plans() || svc.engine.Now() < svc.Timeouts.due {
		return nil
	}
	svc.Timeouts.due = state.Never
	if !svc.limitsSomeQueue() {
		return nil
	}
	next, seen := state.Never, int64(0)
	for lease, all := range svc.delivery.Leases() {
		for _, at := range all {
			if part, _ := findPart(at, lease, svc.engine.Now()); part.limit <= svc.engine.Now() {
				overdue = append(overdue, part)
			} else {
				next = min(next, part.limit)
			}
		}
		seen++
		if seen%moveStep == 0 {
			svc.engine.Unlocked(func() {})
		}
	}
	svc.Timeouts.checkAt(max(next, svc.engine.Now()+shortestWalkPause+seen*walkPausePerLease))
	return overdue
}

func (svc *Service) limitsSomeQueue() bool {
	for _, q := range svc.state.Queues {
		if q.Options.MaxRunSeconds > 0 {
			return true
		}
	}
	return false
}

// failSome commits the failures of an overdue lease from an offset on. It returns where to go on, or NoOffset.
func (svc *Service) failSome(held leasePart, from queend.Offset) (next queend.Offset, err error) {
	a := svc.newAckPlan(held.Partition.Queue.Tenant, "")
	defer a.release()
	a.waitUntil(svc.engine.Tasks.Context)
	err = svc.engine.PlanFor(engine.TaskTimeouts, func() (done bool) {
		a.begin()
		next = queend.NoOffset
		if !held.Partition.Listed || svc.state.Groups[held.Group.ID] != held.Group {
			return true
		}
		part, _ := findPart(held.GroupPartition, held.lease, a.rec.Timestamp) // it may have changed since the walk
		if part.limit > a.rec.Timestamp {
			return true
		}
		if target, found := a.target(part.Partition, part.Group.Name); found {
			next = part.kind.fail(a, target, part.lease, from)
		}
		if a.ready {
			svc.delivery.NoteLapsed(held.lease)
			a.commit()
		}
		return a.ready
	}, a.load)
	return next, err
}
