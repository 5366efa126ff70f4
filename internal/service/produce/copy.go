package produce

import (
	"errors"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/state"
	"queend/segment"
)

// PlanCopy adds a stored message to a record again, with its ids and its producer, and with the queue, partition
// and headers of to. The queue must exist, and does not take it for a duplicate. After an error the record has no
// new event. The caller holds the lock, and calls Capacity.MakeRoom after the commit.
func (svc *Service) PlanCopy(rec *state.Record, tenant queend.ID, m *segment.Message, to PushItem) error {
	if q := svc.State.Queue(tenant, to.Queue); q == nil || q.IsInternal() {
		return engine.NoSuchQueue(to.Queue)
	}
	if err := engine.CheckNames(to.Queue, to.Partition, ""); err != nil {
		return err
	}
	to.id, to.TxnID, to.TraceID, to.Payload, to.encrypted, to.unchecked = m.ID, m.TxnID, m.TraceID, m.Payload, m.Encrypted, true
	p := svc.NewPushPlan(rec, nil, tenant, nil)
	p.producer, p.hasProducer = m.Producer, m.HasProducer
	if out, _ := p.Add(&to); out.failed() {
		return errors.New(out.Error)
	}
	if err := p.CheckRoom(); err != nil {
		return err
	}
	p.Finish()
	return nil
}
