package broker

import "queend"

// pushBatch sums up the pushes of one commit batch (see broker.Turn).
type pushBatch struct {
	requests, messages uint64
	bytes              int64 // they count against the write budget until the batch ends
}

// pushInBatch is Push without any waiting. It returns ErrMustWait, and changes nothing, if
// the push needs the disk or the write budget. The caller makes the batch durable.
func (svc *produceService) pushInBatch(batch *pushBatch, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	size, err := checkItems(items)
	switch {
	case err != nil:
		return nil, err
	case svc.diskIsFull():
		return nil, svc.diskRefusal()
	case len(items) > partItems:
		return nil, ErrMustWait
	}
	lookup := svc.store.newLookup()
	defer lookup.release()
	results := make([]PushResult, len(items))
	ready := false
	svc.locked(func() {
		if !svc.state.maintenance && svc.admission.fits(batch.bytes+size) {
			_, ready = svc.tryPush(lookup, tenant, producer, items, results, nil, true)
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
func (svc *produceService) countPushes(batch *pushBatch) {
	svc.traffic.meters.pushRequests.Add(batch.requests)
	svc.traffic.meters.pushMessages.Add(batch.messages)
}

// countPush is countPushes for a single request.
func (svc *produceService) countPush(results []PushResult) {
	var batch pushBatch
	batch.add(results)
	svc.countPushes(&batch)
}
