package produce

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/store"
)

// Batch sums up the pushes of one commit batch (see broker.CommitBatch).
type Batch struct {
	Requests, messages uint64
	bytes              int64           // counted against the write budget until the batch ends
	lookup             *store.IDLookup // reused by its pushes
}

// PushInBatch is Push without any waiting. It returns ErrMustWait, and changes nothing, if
// the push needs the disk or the write budget. The caller makes the batch durable. The results
// overwrite buffer if it is large enough.
func (svc *Service) PushInBatch(batch *Batch, buffer []PushResult, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	size, err := checkItems(items)
	if err = cmp.Or(err, svc.engine.Disk.Refusal()); err != nil {
		return nil, err
	}
	if len(items) > PartItems {
		return nil, engine.ErrMustWait
	}
	if batch.lookup == nil {
		batch.lookup = svc.store.NewLookup()
	}
	c := pushCall{
		svc: svc, lookup: batch.lookup, tenant: tenant, producer: producer,
		items: items, envelopes: svc.EncryptItems(tenant, items), results: slices.Grow(buffer[:0], len(items))[:len(items)],
	}
	defer c.lookup.Release()
	var step pushStep
	attempt := func() {
		if svc.engine.Admission.Fits(batch.bytes + size) {
			step = c.attempt()
		}
	}
	svc.engine.Locked(attempt)
	if step == stepRead && c.lookup.LoadCached() {
		svc.engine.Locked(attempt)
	}
	if step != stepDone {
		return nil, engine.ErrMustWait
	}
	if c.refused != nil {
		return nil, c.refused
	}
	batch.bytes += size
	batch.add(c.results)
	return c.results, nil
}

func (batch *Batch) add(results []PushResult) {
	batch.Requests++
	for i := range results {
		if results[i].Status == PushQueued {
			batch.messages++
		}
	}
}

// CountPushes adds a batch to the metrics once it is durable.
func (svc *Service) CountPushes(batch *Batch) {
	svc.traffic.Meters.PushRequests.Add(batch.Requests)
	svc.traffic.Meters.PushMessages.Add(batch.messages)
}

// CountFired adds the messages that timers have pushed to the metrics.
func (svc *Service) CountFired(messages int) { svc.traffic.Meters.PushMessages.Add(uint64(messages)) }

func (svc *Service) countPush(results []PushResult) {
	var batch Batch
	batch.add(results)
	svc.CountPushes(&batch)
}

// OneRequest returns the batch of one request that has stored messages through a PushPlan.
func OneRequest(messages uint64) Batch { return Batch{Requests: 1, messages: messages} }
