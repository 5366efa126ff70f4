package engine

import (
	"fmt"

	"queend"
	"queend/internal/state"
)

// Consumers that fail add to the state: a dead letter for each message, or under a redrive policy a partition for each
// message group. Their acks cannot be refused, because the work is done. At MemoryExhausted their pops are (A20).
const (
	deadEntityBytes = 200 // a dead letter, or a packed partition of a dead-letter queue
	deadShare       = 10  // they matter from one part in so many of the state
	deadTolerance   = 100 // what one queue may add, so that a rare failure does not stop it from draining
)

// deadGrowth is what the consumers of a queue have added since MemoryExhausted began.
type deadGrowth struct {
	entities int
	target   queend.QueueID // of its redrive policy, or 0
}

// NoteDeadGrowth counts a dead letter of a queue, or, unless target is 0, a partition that its redrive policy adds to
// that queue. The caller holds the lock.
func (mem *Memory) NoteDeadGrowth(queue, target queend.QueueID) {
	if mem.Level() < MemoryExhausted {
		return
	}
	if mem.dead == nil {
		mem.dead = map[queend.QueueID]deadGrowth{}
	}
	added := mem.dead[queue]
	added.entities++
	if target != 0 {
		added.target = target
	}
	mem.dead[queue] = added
}

// HasDeadGrowth reports whether CheckDeadGrowth may refuse any queue. The caller holds the lock.
func (mem *Memory) HasDeadGrowth() bool {
	if mem.dead != nil && mem.Level() < MemoryExhausted {
		mem.dead = nil
	}
	return mem.dead != nil
}

// CheckDeadGrowth refuses a pop of a queue whose failures are filling the memory. The caller holds the lock, and has
// called HasDeadGrowth.
func (mem *Memory) CheckDeadGrowth(q *state.Queue) error {
	added := mem.dead[q.ID]
	entities := q.DeadLetters.Len()
	target := mem.state.Queues[added.target]
	if target != nil {
		entities += target.ByName.Len()
	}
	m := mem.Status()
	many := int(m.Used / deadShare / deadEntityBytes)
	// Many queues with few dead letters each must not pass the limit together.
	together := m.Percent() >= 100 && len(mem.state.DeadLetters) >= many
	matters := entities >= many || together
	if min(added.entities, entities) < deadTolerance || !matters {
		return nil
	}
	const why = "pops are refused, because the memory is exhausted and its consumers keep adding dead letters"
	return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q: %s; %s", q.Name, why, MemoryRemedy))
}
