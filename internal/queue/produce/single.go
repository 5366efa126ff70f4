package produce

import (
	"cmp"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// Planned is the result of PlanOne.
type Planned struct {
	PushResult
	Partition queend.PartitionID // the destination, which the record may create
	Refused   error              // set if the queue or the memory has no room
}

// PlanOne plans a single item, and adds its events to a record if it is to be stored. It never
// makes a queue drop messages. ready is false if the lookup must load first. The caller holds the
// lock.
func (svc *Service) PlanOne(rec *state.Record, lookup *store.IDLookup, tenant queend.ID, producer *string, it *PushItem) (result Planned, ready bool) {
	p := svc.NewPushPlan(rec, lookup, tenant, producer)
	p.targets = svc.spare.plan.targets
	defer func() { svc.spare.plan.targets = p.targets.reset() }()
	out, ready := p.Add(it)
	result = Planned{PushResult: out.PushResult, Partition: p.targetOf(it, &out.PushResult).id, Refused: p.checkRoom(false)}
	if q := p.firstQueue.live; q == nil || !q.IsInternal() {
		result.Refused = cmp.Or(result.Refused, p.CheckMemory())
	}
	if ready && out.Status == PushQueued && result.Refused == nil {
		p.Finish()
	}
	return result, ready
}

// EnsurePartition returns the partition of an item, after creating it and its queue as a push would.
// The caller holds the lock.
func (svc *Service) EnsurePartition(tenant queend.ID, it *PushItem) *state.Partition {
	p := svc.NewPushPlan(svc.engine.Begin(), nil, tenant, nil)
	tg := p.target(it)
	p.create(tg)
	svc.engine.Commit(p.rec)
	return svc.state.Partitions.Get(tg.id)
}

// PushInternal stores a message in one of the broker's own queues, without counting it in the
// totals. Those queues neither deduplicate nor encrypt, so only the message's size can make it
// fail. The caller holds the lock.
func (svc *Service) PushInternal(tenant queend.ID, queue, partition string, m *segment.Message) (lsn queend.LSN, reason string) {
	rec := svc.engine.Begin()
	result, _ := svc.PlanOne(rec, nil, tenant, nil, &PushItem{
		Queue: queue, Partition: partition, id: m.ID, TxnID: m.TxnID, Payload: m.Payload, encrypted: m.Encrypted,
	})
	rec.Totals = state.Totals{}
	return svc.engine.Commit(rec), result.Error
}
