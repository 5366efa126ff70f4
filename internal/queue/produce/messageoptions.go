package produce

import (
	"errors"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// MessageOptions are the priority and the lifetime that a client asks for (FL35, FL42).
type MessageOptions struct {
	// Priority is 0 to 9. A queue without the option priorities ignores it, whatever its value.
	Priority   int32
	TTLSeconds int32 // 0: no lifetime
}

// OptionsOf returns the options of a stored message.
func OptionsOf(m *segment.Message) MessageOptions {
	return MessageOptions{int32(m.Priority), int32(m.TTLSeconds)}
}

// SetOn gives a message the options, which AcceptOptions has returned.
func (t MessageOptions) SetOn(m *segment.Message) {
	m.Priority, m.TTLSeconds = uint8(t.Priority), uint32(t.TTLSeconds)
}

// The refusals of options that are out of range.
var (
	errPriority = engine.Refuse(engine.CodeBadRequest, fmt.Sprint("priority must be a whole number from 0 to ", state.MaxPriority))
	errTTL      = engine.Refuse(engine.CodeBadRequest, fmt.Sprint("ttlSeconds must be a whole number from 1 to ", state.MaxTTLSeconds))
)

// hasPriorities reports whether a queue exists and has the option priorities. The caller holds the lock.
func (svc *Service) hasPriorities(tenant queend.ID, queue string) bool {
	q := svc.state.Queue(tenant, queue)
	return q != nil && q.Options.Priorities
}

// AcceptOptions returns the options with which a queue, which need not exist, stores a message. The caller holds
// the lock.
func (svc *Service) AcceptOptions(tenant queend.ID, queue string, t MessageOptions) (MessageOptions, error) {
	if t == (MessageOptions{}) {
		return t, nil
	}
	if !svc.hasPriorities(tenant, queue) {
		t.Priority = 0
	}
	switch {
	case t.Priority < 0 || t.Priority > state.MaxPriority:
		return MessageOptions{TTLSeconds: t.TTLSeconds}, errPriority
	case t.TTLSeconds < 0 || t.TTLSeconds > state.MaxTTLSeconds:
		return MessageOptions{}, errTTL
	}
	return t, nil
}

// priorityIn returns the priority that AcceptOptions gives an item in a queue with these options.
func (it *PushItem) priorityIn(o *state.Options) uint8 {
	if !o.Priorities || it.Options.Priority < 0 || it.Options.Priority > state.MaxPriority {
		return 0
	}
	return uint8(it.Options.Priority)
}

// optionsOfItem is AcceptOptions with a refusal that names the item, which may be one of many.
func (svc *Service) optionsOfItem(tenant queend.ID, it *PushItem) (MessageOptions, error) {
	options, err := svc.AcceptOptions(tenant, it.Queue, it.Options)
	if !errors.Is(err, errPriority) && !errors.Is(err, errTTL) {
		return options, err
	}
	text := fmt.Sprintf("%v, in the item for queue %.200q", err, it.Queue)
	if len(it.TxnID) > 0 {
		text += fmt.Sprintf(" with transactionId %.200q", it.TxnID)
	}
	return options, engine.Refuse(engine.CodeBadRequest, text)
}

// acceptOptions sets the options of a planned item, or refuses the plan. The parts of a large push do not heed that
// refusal. If their queue gets priorities after checkItemsAhead, they store a bad priority as none.
func (p *PushPlan) acceptOptions(item *plannedItem) {
	var err error
	if item.options, err = p.svc.optionsOfItem(p.tenant, item.PushItem); p.refused == nil {
		p.refused = err
	}
}

// spoolOptions returns the options with which each item is spooled.
func (svc *Service) spoolOptions(tenant queend.ID, items []PushItem) (options []MessageOptions, err error) {
	options = make([]MessageOptions, len(items))
	svc.engine.Locked(func() {
		for i := 0; i < len(items) && err == nil; i++ {
			options[i], err = svc.optionsOfItem(tenant, &items[i])
		}
	})
	return options, err
}

// HasPriorities reports whether a queue exists and has the option priorities.
func (svc *Service) HasPriorities(tenant queend.ID, queue string) (has bool) {
	svc.engine.Locked(func() { has = svc.hasPriorities(tenant, queue) })
	return has
}
