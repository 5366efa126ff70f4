package produce

import (
	"errors"

	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// PlanCopy adds a stored message to a record again, with its ids and its producer, but for another queue and with
// other headers. The queue must exist, and does not take it for a duplicate. After an error the record has no
// new event. The caller holds the lock, and calls Capacity.MakeRoom after the commit.
func (svc *Service) PlanCopy(
	rec *state.Record, from *state.Partition, m *segment.Message, queue string, headers []byte,
) error {
	p, err := svc.planCopy(rec, from, m, &PushItem{Queue: queue, Headers: headers, id: m.ID, TxnID: m.TxnID})
	if err == nil {
		err = p.CheckRoom()
	}
	if err != nil {
		return err
	}
	for _, tg := range p.targets.all {
		if tg.createsPartition() {
			svc.engine.Memory.NoteDeadGrowth(from.Queue.ID, tg.queue.id)
		}
	}
	p.Finish()
	return nil
}

// ErrNoRoom means that a queue can take a message once its backlog is smaller, or once it has thawed.
var ErrNoRoom = errors.New("the queue is full")

// PlanReturn is PlanCopy for a message that gets new ids. It can wait, so no queue drops another message for it.
func (svc *Service) PlanReturn(
	rec *state.Record, from *state.Partition, m *segment.Message, queue string, headers []byte,
) error {
	if svc.engine.FrozenUntil(state.QueueKey{Tenant: from.Queue.Tenant, Name: queue}) != nil {
		return ErrNoRoom
	}
	p, err := svc.planCopy(rec, from, m, &PushItem{Queue: queue, Headers: headers})
	if err != nil {
		return err
	}
	err = p.checkRoom(false)
	if err == nil {
		err = p.CheckMemoryReserve()
	}
	if err == nil {
		p.Finish()
	} else if !p.NeverFits() {
		return ErrNoRoom
	}
	return err
}

// planCopy completes an item from a stored message, and plans it for the same partition or pool of its queue.
func (svc *Service) planCopy(
	rec *state.Record, from *state.Partition, m *segment.Message, to *PushItem,
) (*PushPlan, error) {
	if q := svc.state.Queue(from.Queue.Tenant, to.Queue); q == nil || q.IsInternal() {
		return nil, engine.NoSuchQueue(to.Queue)
	}
	to.Partition = from.Name
	if from.HoldsJobs() {
		pool, _ := state.JobPool(from.Name)
		to.Partition, to.Options.Priority = state.PlainName(pool), int32(m.Priority)
	}
	if err := engine.CheckNames(to.Queue, to.Partition, ""); err != nil {
		return nil, err
	}
	to.TraceID, to.Payload, to.encrypted, to.unchecked = m.TraceID, m.Payload, m.Encrypted, true
	p := svc.NewPushPlan(rec, nil, from.Queue.Tenant, nil)
	p.producer, p.hasProducer = m.Producer, m.HasProducer
	if out, _ := p.Add(to); out.failed() {
		return nil, errors.New(out.Error)
	}
	return p, nil
}
