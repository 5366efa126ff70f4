package broker

import (
	"queend"
	"queend/segment"
)

// planOne plans a single item, and adds its events to a record if it is to be stored.
// ready is false if the lookup must load first. The caller holds the lock.
func (svc *produceService) planOne(rec *record, lookup *idLookup, tenant queend.ID, producer *string, it *PushItem) (result PushResult, ready bool) {
	p := svc.newPushPlan(rec, lookup, tenant, producer)
	p.targets = svc.spareTargets
	defer func() { svc.spareTargets = p.targets.reset() }()
	out, ready := p.add(it)
	if ready && out.Status == PushQueued {
		p.finish()
	}
	return out.PushResult, ready
}

// pushInternal stores a message in one of the broker's own queues, without counting it in
// the totals. Those queues have no dedup window and do not encrypt, so only the size of the
// message can be a reason to refuse it. The caller holds the lock.
func (svc *produceService) pushInternal(tenant queend.ID, queue, partition string, m *segment.Message) (lsn queend.LSN, reason string) {
	rec := svc.begin()
	result, _ := svc.planOne(rec, nil, tenant, nil, &PushItem{
		Queue: queue, Partition: partition, id: m.ID, TxnID: m.TxnID, Payload: m.Payload, encrypted: m.Encrypted,
	})
	rec.totals = totals{}
	return svc.commit(rec), result.Error
}
