package store

import (
	"context"
	"math"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// The code in scan*.go walks over many partitions or messages in short holds of the state lock and in
// bounded memory, so that a listing of a million partitions does not stall pushes and pops.

// Scanner walks over many partitions or messages without holding the state lock for long.
type Scanner struct {
	engine *engine.Engine
	state  *state.State
	store  *Store
}

// NewScanner returns a Scanner.
func NewScanner(e *engine.Engine, st *Store) *Scanner {
	return &Scanner{engine: e, state: e.State, store: st}
}

// The most that a scan examines in one hold of the lock.
const (
	ScanStep        = 2000   // partitions
	ScanStepCursors = 50_000 // partitions times groups
)

// ScanStepFor is how many partitions of the queue one hold of the lock may examine for all
// of its groups.
func ScanStepFor(q *state.Queue) int {
	return min(ScanStep, max(1, ScanStepCursors/max(1, len(q.Groups))))
}

// Partitions calls visit under the lock for a page of a queue's partitions, in the order of their
// creation. It releases the lock now and then, so different partitions may be seen at different
// moments (F47), and deleted ones are left out. If the lookup must load first, visit must keep
// nothing and return false, and is then called again. The lookup reads no object (OS27), and
// estimates within damaged runs.
//
// visit gets views (state.PartitionTable.Views). afterHold, which may be nil, runs without the lock after each hold,
// and at least once.
func (s *Scanner) Partitions(
	ctx context.Context, q *state.Queue, page Page, visit Visitor, afterHold func() error,
) error {
	walk := q.Walk()
	if page.Offset > 0 {
		s.engine.LockedFor(engine.TaskOf(ctx), func() { walk.Skip(page.Offset) })
	}
	return s.follow(ctx, q, walk, PageEnd(page)-max(page.Offset, 0), visit, afterHold)
}

// Visitor is the visit of Scanner.Partitions.
type Visitor func(*IDLookup, *state.Partition) (ready bool)

// Busy is Partitions for counting, and leaves out most finished partitions. It first calls addSums, which may be nil,
// under the lock. That adds Queue.Finished or Group.Finished to the count, or returns false to get all partitions.
func (s *Scanner) Busy(
	ctx context.Context, q *state.Queue, addSums func() bool, visit Visitor, afterHold func() error,
) error {
	walk := q.Walk()
	s.engine.LockedFor(engine.TaskOf(ctx), func() {
		if addSums == nil || addSums() {
			walk = q.WalkBusy()
		}
	})
	return s.follow(ctx, q, walk, math.MaxInt, func(lookup *IDLookup, p *state.Partition) bool {
		p.Settle() // for the next count
		return visit(lookup, p)
	}, afterHold)
}

// Each is Partitions for all of a queue, with callbacks that need no disk and cannot fail.
func (s *Scanner) Each(ctx context.Context, q *state.Queue, visit func(*state.Partition), afterHold func()) error {
	return s.Partitions(ctx, q, Page{}, func(_ *IDLookup, p *state.Partition) bool {
		visit(p)
		return true
	}, func() error {
		afterHold()
		return nil
	})
}

// follow visits at most left partitions of a walk.
func (s *Scanner) follow(
	ctx context.Context, q *state.Queue, walk state.Walk, left int, visit Visitor, afterHold func() error,
) error {
	reused := s.store.NewTolerantLookup().For(engine.TaskOf(ctx))
	for more := true; more; {
		if ctx.Err() != nil {
			return engine.ErrReadDeadline
		}
		var ids []queend.PartitionID
		err := reused.Plan(func(lookup *IDLookup) bool {
			if len(ids) == 0 {
				ids = walk.Next(min(ScanStepFor(q), left))
				left -= len(ids)
				more = left > 0 && !walk.Done()
			}
			for p := range s.state.Partitions.Views(slices.Values(ids)) {
				if !visit(lookup, p) {
					ids = ids[slices.Index(ids, p.ID):]
					return false
				}
			}
			return true
		})
		if err == nil && afterHold != nil {
			err = afterHold()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// EmitRows passes one part of a response to visit once the state that it shows is durable, and
// then empties rows for the next part.
func EmitRows[P, R any](ctx context.Context, s *Scanner, part P, rows *[]R, visit func(P) error) error {
	if err := s.engine.AwaitAll(ctx); err != nil {
		return err
	}
	err := visit(part)
	*rows = (*rows)[:0]
	return err
}

// QueuesOf returns the queues of a tenant that are in the scope of ctx and that keep accepts,
// sorted by name. keep may be nil. Every listing starts here, so that none can miss the scope.
func (s *Scanner) QueuesOf(ctx context.Context, tenant queend.ID, keep func(*state.Queue) bool) []*state.Queue {
	var all []*state.Queue
	s.engine.Locked(func() {
		for _, q := range s.state.Queues {
			if q.Tenant == tenant && !q.IsInternal() && (keep == nil || keep(q)) {
				all = append(all, q)
			}
		}
	})
	// Names never change, so they may be read outside the lock.
	scope := engine.ScopeOf(ctx)
	all = slices.DeleteFunc(all, func(q *state.Queue) bool { return !scope.Allows(q.Name) })
	slices.SortFunc(all, func(x, y *state.Queue) int { return strings.Compare(x.Name, y.Name) })
	return all
}

// QueueNamed returns the queue with a name, or a refusal with CodeNotFound.
func (s *Scanner) QueueNamed(tenant queend.ID, name string) (q *state.Queue, err error) {
	s.engine.Locked(func() { q = s.state.Queue(tenant, name) })
	if q == nil || q.IsInternal() {
		return nil, engine.Refuse(engine.CodeNotFound, "Queue not found")
	}
	return q, nil
}

// QueueExists reports whether a queue still exists.
func (s *Scanner) QueueExists(q *state.Queue) (yes bool) {
	s.engine.Locked(func() { yes = s.state.Queues[q.ID] == q })
	return yes
}

// MatchQueues returns a filter for QueuesOf. A nil name and an empty namespace or task match all.
func MatchQueues(name *string, namespace, task string) func(*state.Queue) bool {
	return func(q *state.Queue) bool {
		return (name == nil || q.Name == *name) && (namespace == "" || q.Namespace == namespace) && (task == "" || q.Task == task)
	}
}

// BulkScanStep is how many partitions or dead letters one record of a bulk change covers.
const BulkScanStep = 4096

// BulkStepFor is how many partitions of the queue one record may change for all of its groups.
func BulkStepFor(q *state.Queue) int {
	return min(ScanStep, max(1, BulkScanStep/max(1, len(q.Groups))))
}
