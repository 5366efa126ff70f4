package produce

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/spool"
	"queend/segment"
)

// spoolPush writes items durably to the spool during push maintenance (R120). Those without an id
// get one now, and items that could not be stored later fail now.
func (svc *Service) spoolPush(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	terms, err := svc.spoolTerms(ctx, tenant, items)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(items, PushItem.delayed) {
		return svc.spoolUndelayed(ctx, tenant, producer, items)
	}
	results, g := svc.spoolItems(tenant, producer, items, terms)
	if g != nil {
		err := svc.spool.Commit(g)
		svc.Report(engine.JobSpool, err)
		if err != nil {
			return nil, fmt.Errorf("spool: %w", err)
		}
	}
	// Maintenance may have ended since the caller checked.
	svc.spool.WakeDrain()
	svc.countPush(results)
	return results, svc.AwaitAll(ctx)
}

// spoolItems assigns ids and adds the items to a commit group of the spool. The group is nil if
// all items failed, and on a cluster member, which appends them to the log instead.
func (svc *Service) spoolItems(tenant queend.ID, producer *string, items []PushItem, terms []Terms) ([]PushResult, *spool.Group) {
	svc.spoolOrder.Lock()
	defer svc.spoolOrder.Unlock()
	var id queend.ID
	encrypts, partitions := make([]bool, len(items)), make([]string, len(items))
	svc.Locked(func() {
		svc.lastSpooled = max(svc.Begin().Timestamp, svc.lastSpooled+1)
		id = svc.NextMessageID(id, svc.lastSpooled)
		for i := range items {
			encrypts[i], partitions[i] = svc.State.Encrypts(tenant, items[i].Queue), svc.spooledPartition(tenant, &items[i])
		}
	})
	var recs []byte
	spooled := 0
	results := make([]PushResult, len(items))
	for i := range items {
		id = svc.NextMessageID(id, 0)
		it, m := &items[i], svc.spoolMessage(&items[i], cmp.Or(items[i].id, id), producer)
		terms[i].SetOn(m)
		results[i] = PushResult{Status: PushBuffered, ID: m.ID, TxnID: m.TxnID, Queue: it.Queue, Offset: queend.NoOffset}
		if reason := svc.spoolable(m, encrypts[i]); reason != "" {
			results[i].Status, results[i].ID, results[i].Error = PushFailed, queend.ID{}, reason
			continue
		}
		recs = spool.AppendRecord(recs, tenant, it.Queue, partitions[i], m)
		spooled++
	}
	if spooled == 0 {
		return results, nil
	}
	if svc.Replica != nil {
		svc.appendToSpoolQueue(recs, results)
		return results, nil
	}
	return results, svc.spool.Join(recs, spooled)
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
	if reason == "" && int64(size) > svc.Config.EntryMaxBytes {
		return ReasonTooLarge
	}
	return reason
}
