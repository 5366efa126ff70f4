package broker

import (
	"context"
	"slices"
	"strings"

	"queend"
)

// scanner walks over many partitions or messages without holding the state lock for long.
type scanner struct {
	*engine
	store *storage
}

// newScanner returns a scanner.
func newScanner(e *engine, st *storage) *scanner {
	return &scanner{engine: e, store: st}
}

// Bounds of one hold of the lock in a survey.
const (
	scanStep    = 2000   // partitions
	scanCursors = 50_000 // partitions times groups
)

// scanStepFor is how many partitions of the queue one hold of the lock may examine for all
// of its groups.
func scanStepFor(q *queue) int {
	return min(scanStep, max(1, scanCursors/max(1, len(q.groups))))
}

// scanPartitions shows visit a page of the partitions of a queue, in the order of their
// creation. It gives the lock up between holds, so figures of different
// partitions may be of different instants; those of one partition are of one
// (F47). visit runs under the lock; it returns false, having kept nothing,
// when it needs what it asked the finder for, and is then called again.
// Partitions deleted meanwhile are left out.
//
// afterHold, which may be nil, runs without the lock after each hold, at least once.
func (s *scanner) scanPartitions(ctx context.Context, q *queue, page Page, visit func(*idLookup, *partition) (ready bool), afterHold func() error) error {
	next, left := s.positionOf(q, page.Offset), pageEnd(page)-max(page.Offset, 0)
	var buf []*partition
	reused := s.store.newLookup()
	for more := true; more; {
		if ctx.Err() != nil {
			return errDeadline
		}
		var parts []*partition
		begun := false
		err := reused.plan(func(lookup *idLookup) bool {
			if !begun {
				end := next + min(scanStepFor(q), left)
				buf = s.state.appendPartitions(buf[:0], q, next, end)
				parts, begun = buf, true
				next, left = end, left-len(parts)
				more = left > 0 && end < len(q.order)
			}
			for len(parts) > 0 && (parts[0].ordinal < 0 || visit(lookup, parts[0])) {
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
func (s *scanner) positionOf(q *queue, n int) (at int) {
	if n <= 0 {
		return 0
	}
	s.locked(func() {
		for ; at < len(q.order) && n > 0; at++ {
			if q.order[at] != 0 {
				n--
			}
		}
	})
	return at
}

// emitRows gives visit the rows that a hold of the lock has collected in a part of an
// answer, once what they rest on is durable, and empties them for the next hold.
func emitRows[P, R any](ctx context.Context, s *scanner, part P, rows *[]R, visit func(P) error) error {
	if err := s.awaitAll(ctx); err != nil {
		return err
	}
	err := visit(part)
	*rows = (*rows)[:0]
	return err
}

// queuesOf returns the queues of a tenant that keep accepts, by name.
func (s *scanner) queuesOf(tenant queend.ID, keep func(*queue) bool) []*queue {
	var all []*queue
	s.locked(func() {
		for _, q := range s.state.queues {
			if q.tenant == tenant && !q.isInternal() && (keep == nil || keep(q)) {
				all = append(all, q)
			}
		}
	})
	// Names never change, so they may be read outside the lock.
	slices.SortFunc(all, func(x, y *queue) int { return strings.Compare(x.name, y.name) })
	return all
}

// queueNamed finds a queue.
func (s *scanner) queueNamed(tenant queend.ID, name string) (q *queue, err error) {
	s.locked(func() { q = s.state.queue(tenant, name) })
	if q == nil || q.isInternal() {
		return nil, refuse(CodeNotFound, "Queue not found")
	}
	return q, nil
}

// queueExists reports whether a queue still exists.
func (s *scanner) queueExists(q *queue) (yes bool) {
	s.locked(func() { yes = s.state.queues[q.id] == q })
	return yes
}

// matchQueues matches queues by name, namespace and task; nil and "" match all.
func matchQueues(name *string, namespace, task string) func(*queue) bool {
	return func(q *queue) bool {
		return (name == nil || q.name == *name) && (namespace == "" || q.namespace == namespace) && (task == "" || q.task == task)
	}
}

// bulkStep is how many partitions or dead letters one record of a bulk change covers.
const bulkStep = 4096
