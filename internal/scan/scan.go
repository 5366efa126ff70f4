package scan

import (
	"context"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// Scanner walks over many partitions or messages without holding the state lock for long.
type Scanner struct {
	*engine.Engine
	store *store.Store
}

// New returns a scanner.
func New(e *engine.Engine, st *store.Store) *Scanner {
	return &Scanner{Engine: e, store: st}
}

// Bounds of one hold of the lock in a survey.
const (
	Step        = 2000   // partitions
	StepCursors = 50_000 // partitions times groups
)

// StepFor is how many partitions of the queue one hold of the lock may examine for all
// of its groups.
func StepFor(q *state.Queue) int {
	return min(Step, max(1, StepCursors/max(1, len(q.Groups))))
}

// Partitions shows visit a page of the partitions of a queue, in the order of their
// creation. It gives the lock up between holds, so figures of different
// partitions may be of different instants; those of one partition are of one
// (F47). visit runs under the lock; it returns false, having kept nothing,
// when it needs what it asked the finder for, and is then called again.
// Partitions deleted meanwhile are left out.
//
// afterHold, which may be nil, runs without the lock after each hold, at least once.
func (s *Scanner) Partitions(ctx context.Context, q *state.Queue, page Page, visit func(*store.IDLookup, *state.Partition) (ready bool), afterHold func() error) error {
	next, left := s.positionOf(q, page.Offset), PageEnd(page)-max(page.Offset, 0)
	var buf []*state.Partition
	reused := s.store.NewLookup()
	for more := true; more; {
		if ctx.Err() != nil {
			return engine.ErrReadDeadline
		}
		var parts []*state.Partition
		begun := false
		err := reused.Plan(func(lookup *store.IDLookup) bool {
			if !begun {
				end := next + min(StepFor(q), left)
				buf = s.State.AppendPartitions(buf[:0], q, next, end)
				parts, begun = buf, true
				next, left = end, left-len(parts)
				more = left > 0 && end < len(q.Order)
			}
			for len(parts) > 0 && (parts[0].Ordinal < 0 || visit(lookup, parts[0])) {
				parts = parts[1:]
			}
			return len(parts) == 0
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

// positionOf is the position in q.order after the first n partitions.
func (s *Scanner) positionOf(q *state.Queue, n int) (at int) {
	if n <= 0 {
		return 0
	}
	s.Locked(func() {
		for ; at < len(q.Order) && n > 0; at++ {
			if q.Order[at] != 0 {
				n--
			}
		}
	})
	return at
}

// EmitRows gives visit the rows that a hold of the lock has collected in a part of an
// answer, once what they rest on is durable, and empties them for the next hold.
func EmitRows[P, R any](ctx context.Context, s *Scanner, part P, rows *[]R, visit func(P) error) error {
	if err := s.AwaitAll(ctx); err != nil {
		return err
	}
	err := visit(part)
	*rows = (*rows)[:0]
	return err
}

// QueuesOf returns the queues of a tenant that keep accepts, by name.
func (s *Scanner) QueuesOf(tenant queend.ID, keep func(*state.Queue) bool) []*state.Queue {
	var all []*state.Queue
	s.Locked(func() {
		for _, q := range s.State.Queues {
			if q.Tenant == tenant && !q.IsInternal() && (keep == nil || keep(q)) {
				all = append(all, q)
			}
		}
	})
	// Names never change, so they may be read outside the lock.
	slices.SortFunc(all, func(x, y *state.Queue) int { return strings.Compare(x.Name, y.Name) })
	return all
}

// QueueNamed finds a queue.
func (s *Scanner) QueueNamed(tenant queend.ID, name string) (q *state.Queue, err error) {
	s.Locked(func() { q = s.State.Queue(tenant, name) })
	if q == nil || q.IsInternal() {
		return nil, engine.Refuse(engine.CodeNotFound, "Queue not found")
	}
	return q, nil
}

// QueueExists reports whether a queue still exists.
func (s *Scanner) QueueExists(q *state.Queue) (yes bool) {
	s.Locked(func() { yes = s.State.Queues[q.ID] == q })
	return yes
}

// MatchQueues matches queues by name, namespace and task; nil and "" match all.
func MatchQueues(name *string, namespace, task string) func(*state.Queue) bool {
	return func(q *state.Queue) bool {
		return (name == nil || q.Name == *name) && (namespace == "" || q.Namespace == namespace) && (task == "" || q.Task == task)
	}
}

// BulkStep is how many partitions or dead letters one record of a bulk change covers.
const BulkStep = 4096
