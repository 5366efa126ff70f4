package produce

import (
	"errors"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// Terms are the priority and the lifetime that a client asks for (FL35, FL42).
type Terms struct {
	// Priority is 0 to 9. A queue without the option priorities ignores it, whatever its value.
	Priority   int32
	TTLSeconds int32 // 0: no lifetime
}

// TermsOf returns the terms of a stored message.
func TermsOf(m *segment.Message) Terms { return Terms{int32(m.Priority), int32(m.TTLSeconds)} }

// SetOn gives a message the terms, which AcceptTerms has returned.
func (t Terms) SetOn(m *segment.Message) {
	m.Priority, m.TTLSeconds = uint8(t.Priority), uint32(t.TTLSeconds)
}

// The refusals of terms that are out of range.
var (
	errPriority = engine.Refuse(engine.CodeBadRequest, fmt.Sprint("priority must be a whole number from 0 to ", state.MaxPriority))
	errTTL      = engine.Refuse(engine.CodeBadRequest, fmt.Sprint("ttlSeconds must be a whole number from 1 to ", state.MaxTTLSeconds))
)

// hasPriorities reports whether a queue exists and has the option priorities. The caller holds the lock.
func (svc *Service) hasPriorities(tenant queend.ID, queue string) bool {
	q := svc.State.Queue(tenant, queue)
	return q != nil && q.Options.Priorities
}

// AcceptTerms returns the terms with which a queue, which need not exist, stores a message. The caller holds
// the lock.
func (svc *Service) AcceptTerms(tenant queend.ID, queue string, t Terms) (Terms, error) {
	if t == (Terms{}) {
		return t, nil
	}
	if !svc.hasPriorities(tenant, queue) {
		t.Priority = 0
	}
	switch {
	case t.Priority < 0 || t.Priority > state.MaxPriority:
		return Terms{TTLSeconds: t.TTLSeconds}, errPriority
	case t.TTLSeconds < 0 || t.TTLSeconds > state.MaxTTLSeconds:
		return Terms{}, errTTL
	}
	return t, nil
}

// priorityIn returns the priority that AcceptTerms gives an item in a queue with these options.
func (it *PushItem) priorityIn(o *state.Options) uint8 {
	if !o.Priorities || it.Terms.Priority < 0 || it.Terms.Priority > state.MaxPriority {
		return 0
	}
	return uint8(it.Terms.Priority)
}

// termsOfItem is AcceptTerms with a refusal that names the item, which may be one of many.
func (svc *Service) termsOfItem(tenant queend.ID, it *PushItem) (Terms, error) {
	terms, err := svc.AcceptTerms(tenant, it.Queue, it.Terms)
	if !errors.Is(err, errPriority) && !errors.Is(err, errTTL) {
		return terms, err
	}
	text := fmt.Sprintf("%v, in the item for queue %.200q", err, it.Queue)
	if len(it.TxnID) > 0 {
		text += fmt.Sprintf(" with transactionId %.200q", it.TxnID)
	}
	return terms, engine.Refuse(engine.CodeBadRequest, text)
}

// acceptTerms sets the terms of a planned item, or refuses the plan. The parts of a large push do not heed that
// refusal. If their queue gets priorities after checkItemsAhead, they store a bad priority as none.
func (p *PushPlan) acceptTerms(item *plannedItem) {
	var err error
	if item.terms, err = p.svc.termsOfItem(p.tenant, item.PushItem); p.refused == nil {
		p.refused = err
	}
}

// spoolTerms returns the terms with which each item is spooled.
func (svc *Service) spoolTerms(tenant queend.ID, items []PushItem) (terms []Terms, err error) {
	terms = make([]Terms, len(items))
	svc.Locked(func() {
		for i := 0; i < len(items) && err == nil; i++ {
			terms[i], err = svc.termsOfItem(tenant, &items[i])
		}
	})
	return terms, err
}

// HasPriorities reports whether a queue exists and has the option priorities.
func (svc *Service) HasPriorities(tenant queend.ID, queue string) (has bool) {
	svc.Locked(func() { has = svc.hasPriorities(tenant, queue) })
	return has
}
