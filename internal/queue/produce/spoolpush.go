package produce

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/segment"
)

// spoolPush writes items durably to the spool during push maintenance (R120). Those without an id
// get one now, and items that could not be stored later fail now.
func (svc *Service) spoolPush(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	options, err := svc.spoolOptions(tenant, items)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(items, PushItem.delayed) {
		return svc.spoolUndelayed(ctx, tenant, producer, items)
	}
	results := svc.spoolItems(tenant, producer, items, options)
	svc.WakeDrain() // maintenance may have ended since the caller checked
	svc.countPush(results)
	return results, svc.engine.AwaitAll(ctx)
}

// spoolItems assigns ids and appends the items to the log.
func (svc *Service) spoolItems(
	tenant queend.ID, producer *string, items []PushItem, options []MessageOptions,
) []PushResult {
	svc.spoolOrder.Lock()
	defer svc.spoolOrder.Unlock()
	var id queend.ID
	encrypts := make([]bool, len(items))
	svc.engine.Locked(func() {
		svc.lastSpooled = max(svc.engine.Begin().Timestamp, svc.lastSpooled+1)
		id = svc.engine.NextMessageID(id, svc.lastSpooled)
		for i := range items {
			encrypts[i] = svc.state.Encrypts(tenant, items[i].Queue)
		}
	})
	var spooled []segment.Message
	results := make([]PushResult, len(items))
	for i := range items {
		id = svc.engine.NextMessageID(id, 0)
		it, m := &items[i], svc.spoolMessage(&items[i], cmp.Or(items[i].id, id), producer)
		options[i].SetOn(m)
		results[i] = PushResult{Status: PushBuffered, ID: m.ID, TxnID: m.TxnID, Queue: it.Queue, Offset: queend.NoOffset}
		if reason := svc.spoolable(m, encrypts[i]); reason != "" {
			results[i].Status, results[i].ID, results[i].Error = PushFailed, queend.ID{}, reason
			continue
		}
		rec := SpoolRecord{Tenant: tenant, Queue: it.Queue, Partition: it.Partition, Message: *m}
		spooled = append(spooled, queueMessage(m.ID, rec.Encode()))
	}
	svc.appendPending(spooled)
	return results
}

func (svc *Service) spoolMessage(it *PushItem, id queend.ID, producer *string) *segment.Message {
	m := &segment.Message{ID: id, TxnID: it.TxnID, TraceID: it.TraceID, Headers: it.Headers, Payload: it.Payload}
	if len(m.TxnID) == 0 {
		m.TxnID = id.Append(nil)
	}
	if producer != nil {
		m.Producer, m.HasProducer = []byte(*producer), true
	}
	return m
}

// spoolable encrypts m if its queue requires that, or says why it cannot be spooled.
func (svc *Service) spoolable(m *segment.Message, encrypts bool) (reason string) {
	m.Payload, m.Encrypted, reason = svc.Protect(encrypts, m.Payload, nil)
	size := len(m.Payload) + len(m.TxnID) + len(m.Headers) + len(m.Producer) + MessageOverhead // as PushPlan.Add counts
	if reason == "" && int64(size) > svc.engine.Config.EntryMaxBytes {
		return ReasonTooLarge
	}
	return reason
}
