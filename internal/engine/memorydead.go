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
func (e *Engine) NoteDeadGrowth(queue, target queend.QueueID) {
	if e.MemoryLevel() < MemoryExhausted {
		return
	}
	if e.memory.dead == nil {
		e.memory.dead = map[queend.QueueID]deadGrowth{}
	}
	added := e.memory.dead[queue]
	added.entities++
	if target != 0 {
		added.target = target
	}
	e.memory.dead[queue] = added
}

// HasDeadGrowth reports whether CheckDeadGrowth may refuse any queue. The caller holds the lock.
func (e *Engine) HasDeadGrowth() bool {
	if e.memory.dead != nil && e.MemoryLevel() < MemoryExhausted {
		e.memory.dead = nil
	}
	return e.memory.dead != nil
}

// CheckDeadGrowth refuses a pop of a queue whose failures are filling the memory. The caller holds the lock, and has
// called HasDeadGrowth.
func (e *Engine) CheckDeadGrowth(q *state.Queue) error {
	added := e.memory.dead[q.ID]
	entities := q.DeadLetters.Len()
	target := e.State.Queues[added.target]
	if target != nil {
		entities += target.ByName.Len()
	}
	m := e.Memory()
	many := int(m.Used / deadShare / deadEntityBytes)
	// Many queues with few dead letters each must not pass the limit together.
	together := m.Percent() >= 100 && len(e.State.DeadLetters) >= many
	matters := entities >= many || together
	if min(added.entities, entities) < deadTolerance || !matters {
		return nil
	}
	const why = "pops are refused, because the memory is exhausted and its consumers keep adding dead letters"
	return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q: %s; %s", q.Name, why, MemoryRemedy))
}
