package engine

import (
	"fmt"
	"slices"

	"queend"
	"queend/internal/state"
)

// Only its first consumer can drain a queue, so the memory for that consumer's scheduler is kept free: the room between
// MemoryFull and MemoryExhausted, which all such queues share (A20). The callers of these checks hold the lock.

// awaitingQueues caches the queues that await a scheduler, so that no push walks over all.
type awaitingQueues struct {
	queues []queend.QueueID
	until  int64
}

func (e *Engine) keptRoom() int {
	percent := memoryMarks[MemoryExhausted] - memoryMarks[MemoryFull]
	return int(e.tightestMemory().Budget / 100 * percent / trackedBytes)
}

// unconsumedRoom is how many partitions a queue may have until its first group comes.
func (e *Engine) unconsumedRoom(q *state.Queue) int {
	cache := &e.memory.awaiting
	if now := e.Now(); now >= cache.until || !slices.Contains(cache.queues, q.ID) {
		*cache = awaitingQueues{until: now + state.Second}
		for _, other := range e.State.Queues {
			if AwaitsScheduler(other) {
				cache.queues = append(cache.queues, other.ID)
			}
		}
	}
	room := e.keptRoom()
	for _, id := range cache.queues {
		if other := e.State.Queues[id]; other != q && AwaitsScheduler(other) {
			room -= other.Busy()
		}
	}
	return max(room, fewTracked)
}

// fitsUnconsumed reports whether a queue may have so many partitions, while the same request adds some elsewhere.
func (e *Engine) fitsUnconsumed(q *state.Queue, partitions, elsewhere int) bool {
	if e.tightestMemory().Budget == 0 {
		return true
	}
	return partitions+elsewhere <= e.unconsumedRoom(q) || partitions <= fewTracked
}

// admitsFirstGroup reports whether the first group of a queue may use the kept room, also beyond MemoryExhausted.
func (e *Engine) admitsFirstGroup(q *state.Queue, group string) bool {
	key, m := trackerKey{q.ID, group}, e.tightestMemory()
	if !isScheduled(q, group) || q.Busy() <= fewTracked || m.Budget == 0 {
		return true // a limit tracks the partitions already
	}
	ceiling := max(m.Budget, m.Limit/4*3) // the caches of a small broker have room to spare
	needed := int64(q.Busy()+e.promisedBesides(key)) * trackedBytes
	if q.Busy() > e.keptRoom() || m.Used+needed > ceiling {
		return false
	}
	e.promise(key, q.Busy())
	return true
}

// AwaitsScheduler reports whether a queue, which may be nil, has no active group, and the first may need a scheduler.
func AwaitsScheduler(q *state.Queue) bool {
	if q == nil {
		return false
	}
	scheduled := q.Options.Scheduled() || len(q.Flows) > 0
	return scheduled && !q.HasActiveGroup()
}

// CheckUnconsumed refuses the new partitions of a request, by queue, if a first consumer would have no memory for them.
func (e *Engine) CheckUnconsumed(added map[*state.Queue]int) error {
	all := 0
	for _, partitions := range added {
		all += partitions
	}
	for q, partitions := range added {
		if AwaitsScheduler(q) && !e.fitsUnconsumed(q, q.Busy()+partitions, all-partitions) {
			return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q has no consumer, and the broker's memory has room to "+
				"schedule only %d of its partitions; start a consumer, or give the broker more memory",
				q.Name, max(e.unconsumedRoom(q)-(all-partitions), fewTracked)))
		}
	}
	return nil
}

// checkFirstScheduler refuses to make a queue await a scheduler if its first consumer might then not fit.
func (e *Engine) checkFirstScheduler(q *state.Queue) error {
	if q.HasActiveGroup() || AwaitsScheduler(q) {
		return nil
	}
	if e.fitsUnconsumed(q, q.Busy(), 0) {
		e.memory.awaiting = awaitingQueues{} // the next check must count this queue
		return nil
	}
	return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q has no consumer and %d partitions, and the broker's memory "+
		"has room to schedule only %d for its first one; start a consumer before you turn on priorities, parallel "+
		"delivery or a flow policy", q.Name, q.Busy(), e.unconsumedRoom(q)))
}
