package broker

import (
	"slices"

	"queend"
)

// consumeBatch sums up the pops and acks of one commit batch (see broker.Turn).
type consumeBatch struct {
	ackRequests, ackMessages uint64
	acked                    []groupPartition
	pops                     []*popPlan
}

// ackInBatch is Ack without any waiting. It returns ErrMustWait, and changes nothing, if
// the ack needs the disk. The caller makes the batch durable.
func (svc *consumeService) ackInBatch(batch *consumeBatch, tenant queend.ID, group string, items []AckItem) (results []AckResult, err error) {
	a := svc.newAckPlan(tenant, ackError(items))
	defer a.release()
	svc.locked(func() { results, _ = a.try(orQueueMode(group), items) })
	if results == nil {
		return nil, ErrMustWait
	}
	for _, l := range a.order {
		batch.acked = append(batch.acked, l.groupPartition)
	}
	batch.addAck(results)
	return results, nil
}

func (batch *consumeBatch) addAck(results []AckResult) {
	batch.ackRequests++
	for i := range results {
		if results[i].Success {
			batch.ackMessages++
		}
	}
}

// countBatch adds a batch to the metrics once it is durable.
func (svc *consumeService) countBatch(batch *consumeBatch) {
	svc.traffic.meters.ackRequests.Add(batch.ackRequests)
	svc.traffic.meters.ackMessages.Add(batch.ackMessages)
	for _, p := range batch.pops {
		svc.countPop(p)
	}
}

// canDelay reports whether a batch holds only acks whose responses no message waits for.
func (svc *consumeService) canDelay(batch *consumeBatch) (can bool) {
	if len(batch.acked) == 0 || len(batch.pops) > 0 {
		return false
	}
	svc.locked(func() { can = !slices.ContainsFunc(batch.acked, needsItsConsumer) })
	return can
}

// needsItsConsumer reports whether a message may have to wait until the consumer that has
// acked pops again: the partition has more messages, or no other pop is parked for it.
func needsItsConsumer(at groupPartition) bool {
	cur := at.partition.cursors.find(at.group.id)
	return cur == nil || cur.committed+1 < at.partition.end || waiterFor(at.group, at.partition) == nil
}
