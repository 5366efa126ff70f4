package broker

import (
	"queend"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Terms are the priority and the lifetime of a message that is pushed or scheduled.
type Terms = produce.Terms

// MaxPriority is the priority of the most urgent messages.
const MaxPriority = state.MaxPriority

// HasPriorities reports whether a queue exists and has the option priorities.
func (b *Broker) HasPriorities(tenant queend.ID, queue string) (has bool) {
	b.engine.Locked(func() { has = b.producer.HasPriorities(tenant, queue) })
	return has
}
