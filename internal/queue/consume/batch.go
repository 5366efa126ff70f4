package consume

import (
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Batch sums up the pops and acks of one commit batch (see broker.CommitBatch).
type Batch struct {
	ackRequests, ackMessages uint64
	acked                    []delivery.GroupPartition
	pops                     []*popPlan
	settled                  bool  // it has a SettleRequest
	leaseEnd                 int64 // the earliest end in the future that such a request has set, or 0
}

// AckInBatch is Ack without any waiting. It returns ErrMustWait, and changes nothing, if
// the ack needs the disk or the write budget. The caller makes the batch durable.
func (svc *Service) AckInBatch(batch *Batch, tenant queend.ID, group string, items []AckItem) (results []AckResult, err error) {
	if some := svc.withResults(items); some != nil && !svc.storesAtOnce(some) {
		return nil, engine.ErrMustWait
	}
	a := svc.newAckPlan(tenant, ackError(items))
	defer a.release()
	svc.engine.Locked(func() { results, _ = a.try(state.OrQueueMode(group), items) })
	if results == nil {
		return nil, engine.ErrMustWait
	}
	batch.acked = slices.Grow(batch.acked, len(a.order))
	for _, target := range a.order {
		batch.acked = append(batch.acked, target.GroupPartition)
	}
	batch.addAck(results)
	return results, nil
}

func (batch *Batch) addAck(results []AckResult) {
	batch.ackRequests++
	for i := range results {
		if results[i].Success {
			batch.ackMessages++
		}
	}
}

// CheckLeases refuses a durable batch if one of the leases that it has granted is over already.
func (svc *Service) CheckLeases(batch *Batch) error {
	if svc.engine.Outlasted(batch.leaseEnd) {
		return engine.ErrLeaseOutlasted
	}
	for _, p := range batch.pops {
		if svc.engine.Outlasted(p.claim.leaseEnd) {
			return engine.ErrLeaseOutlasted
		}
	}
	return nil
}

// CountBatch adds a batch to the metrics once it is durable.
func (svc *Service) CountBatch(batch *Batch) {
	svc.traffic.Meters.AckRequests.Add(batch.ackRequests)
	svc.traffic.Meters.AckMessages.Add(batch.ackMessages)
	for _, p := range batch.pops {
		svc.countPop(p)
	}
}

// CanDelay reports whether a batch holds only acks whose responses can wait without delaying a
// message.
func (svc *Service) CanDelay(batch *Batch) (can bool) {
	if len(batch.acked) == 0 || len(batch.pops) > 0 || batch.settled {
		return false
	}
	svc.engine.Locked(func() { can = !slices.ContainsFunc(batch.acked, needsItsConsumer) })
	return can
}

// needsItsConsumer reports whether a late response to an ack could delay a message. That is so if
// the partition has more messages, or if no other pop is parked for it.
func needsItsConsumer(at delivery.GroupPartition) bool {
	cur := at.Partition.Cursors.Find(at.Group.ID)
	return cur == nil || cur.Committed+1 < at.Partition.End || delivery.WaiterFor(at.Group, at.Partition) == nil
}
