package broker

import "queend"

// pushBatch sums up the pushes of one commit batch (see broker.Turn).
type pushBatch struct {
	requests, messages uint64
	bytes              int64 // they count against the write budget until the batch ends
}

// pushInBatch is Push without any waiting. It returns ErrMustWait, and changes nothing, if
// the push needs the disk or the write budget. The caller makes the batch durable.
func (b *Broker) pushInBatch(batch *pushBatch, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	size, err := checkItems(items)
	switch {
	case err != nil:
		return nil, err
	case b.diskIsFull():
		return nil, b.diskRefusal()
	case len(items) > partItems:
		return nil, ErrMustWait
	}
	lookup := b.newLookup()
	defer lookup.release()
	results := make([]PushResult, len(items))
	ready := false
	b.locked(func() {
		if !b.state.maintenance && b.admission.fits(batch.bytes+size) {
			_, ready = b.tryPush(lookup, tenant, producer, items, results, nil, true)
		}
	})
	if !ready {
		return nil, ErrMustWait
	}
	batch.bytes += size
	batch.add(results)
	return results, nil
}

func (batch *pushBatch) add(results []PushResult) {
	batch.requests++
	for i := range results {
		if results[i].Status == PushQueued {
			batch.messages++
		}
	}
}

// countPushes adds a batch to the metrics once it is durable.
func (b *Broker) countPushes(batch *pushBatch) {
	b.meters.pushRequests.Add(batch.requests)
	b.meters.pushMessages.Add(batch.messages)
}

// countPush is countPushes for a single request.
func (b *Broker) countPush(results []PushResult) {
	var batch pushBatch
	batch.add(results)
	b.countPushes(&batch)
}
