package broker

import (
	"context"
	"fmt"

	"queend"
	"queend/segment"
)

// spoolPush puts items off until push maintenance ends (R120). They get their
// message and transaction ids now, and are durable when it returns. Items
// that could not be stored later either fail at once.
func (svc *produceService) spoolPush(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	results, g := svc.spoolItems(tenant, producer, items)
	if g != nil {
		err := svc.spool.commit(g)
		if svc.report(jobSpool, err); err != nil {
			return nil, fmt.Errorf("spool: %w", err)
		}
	}
	// Maintenance may have ended since it was looked at.
	svc.spool.wakeDrain()
	svc.countPush(results)
	return results, svc.awaitAll(ctx)
}

// spoolItems gives the items their ids and adds them to a group of the spool, which is
// nil when all of them have failed.
func (svc *produceService) spoolItems(tenant queend.ID, producer *string, items []PushItem) ([]PushResult, *spoolGroup) {
	svc.spoolOrder.Lock()
	defer svc.spoolOrder.Unlock()
	var id queend.ID
	encrypts := make([]bool, len(items))
	svc.locked(func() {
		svc.lastSpooled = max(svc.begin().timestamp, svc.lastSpooled+1)
		id = svc.nextID(id, svc.lastSpooled)
		for i := range items {
			if q := svc.state.queue(tenant, items[i].Queue); q != nil {
				encrypts[i] = q.options.EncryptionEnabled
			}
		}
	})
	var recs []byte
	spooled := 0
	results := make([]PushResult, len(items))
	for i := range items {
		id = svc.nextID(id, 0)
		it, m := &items[i], svc.spoolMessage(&items[i], id, producer)
		results[i] = PushResult{Status: PushBuffered, ID: m.ID, TxnID: m.TxnID, Queue: it.Queue, Offset: queend.NoOffset}
		if reason := svc.spoolable(m, encrypts[i]); reason != "" {
			results[i].Status, results[i].ID, results[i].Error = PushFailed, queend.ID{}, reason
			continue
		}
		recs = spoolRecord(recs, tenant, it.Queue, it.Partition, m)
		spooled++
	}
	if spooled == 0 {
		return results, nil
	}
	return results, svc.spool.join(recs, spooled)
}

func (svc *produceService) spoolMessage(it *PushItem, id queend.ID, producer *string) *segment.Message {
	m := &segment.Message{ID: id, TxnID: it.TxnID, TraceID: it.TraceID, Headers: it.Headers, Payload: it.Payload}
	if len(m.TxnID) == 0 {
		m.TxnID = id.Append(nil)
	}
	if producer != nil {
		m.Producer, m.HasProducer = []byte(*producer), true
	}
	return m
}

// spoolable encrypts what the queue's flag covers; the reason says why an
// item cannot be taken.
func (svc *produceService) spoolable(m *segment.Message, encrypts bool) (reason string) {
	if int64(len(m.Payload)+len(m.TxnID)) > svc.cfg.EntryMaxBytes {
		return errTooLarge
	}
	m.Payload, m.Encrypted, reason = svc.protect(encrypts, m.Payload)
	return reason
}
