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

func (mem *Memory) keptRoom() int {
	percent := memoryMarks[MemoryExhausted] - memoryMarks[MemoryFull]
	return int(mem.tightest().Budget / 100 * percent / trackedBytes)
}

// unconsumedRoom is how many partitions a queue may have until its first group comes.
func (mem *Memory) unconsumedRoom(q *state.Queue) int {
	cache := &mem.awaiting
	if now := mem.engine.Now(); now >= cache.until || !slices.Contains(cache.queues, q.ID) {
		*cache = awaitingQueues{until: now + state.Second}
		for _, other := range mem.state.Queues {
			if AwaitsScheduler(other) {
				cache.queues = append(cache.queues, other.ID)
			}
		}
	}
	room := mem.keptRoom()
	for _, id := range cache.queues {
		if other := mem.state.Queues[id]; other != q && AwaitsScheduler(other) {
			room -= other.Busy()
		}
	}
	return max(room, fewTracked)
}

// fitsUnconsumed reports whether a queue may have so many partitions, while the same request adds some elsewhere.
func (mem *Memory) fitsUnconsumed(q *state.Queue, partitions, elsewhere int) bool {
	if mem.tightest().Budget == 0 {
		return true
	}
	return partitions+elsewhere <= mem.unconsumedRoom(q) || partitions <= fewTracked
}

// admitsFirstGroup reports whether the first group of a queue may use the kept room, also beyond MemoryExhausted.
func (mem *Memory) admitsFirstGroup(q *state.Queue, group string) bool {
	key, m := trackerKey{q.ID, group}, mem.tightest()
	if !isScheduled(q, group) || q.Busy() <= fewTracked || m.Budget == 0 {
		return true // a limit tracks the partitions already
	}
	ceiling := max(m.Budget, m.Limit/4*3) // the caches of a small broker have room to spare
	needed := int64(q.Busy()+mem.promisedBesides(key)) * trackedBytes
	if q.Busy() > mem.keptRoom() || m.Used+needed > ceiling {
		return false
	}
	mem.promise(key, q.Busy())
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
func (mem *Memory) CheckUnconsumed(added map[*state.Queue]int) error {
	all := 0
	for _, partitions := range added {
		all += partitions
	}
	for q, partitions := range added {
		if AwaitsScheduler(q) && !mem.fitsUnconsumed(q, q.Busy()+partitions, all-partitions) {
			return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q has no consumer, and the broker's memory has room to "+
				"schedule only %d of its partitions; start a consumer, or give the broker more memory",
				q.Name, max(mem.unconsumedRoom(q)-(all-partitions), fewTracked)))
		}
	}
	return nil
}

// checkFirstScheduler refuses to make a queue await a scheduler if its first consumer might then not fit.
func (mem *Memory) checkFirstScheduler(q *state.Queue) error {
	if q.HasActiveGroup() || AwaitsScheduler(q) {
		return nil
	}
	if mem.fitsUnconsumed(q, q.Busy(), 0) {
		mem.awaiting = awaitingQueues{} // the next check must count this queue
		return nil
	}
	return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q has no consumer and %d partitions, and the broker's memory "+
		"has room to schedule only %d for its first one; start a consumer before you turn on priorities, parallel "+
		"delivery or a flow policy", q.Name, q.Busy(), mem.unconsumedRoom(q)))
}
