package broker

import (
	"context"
	"fmt"

	"queend"
	"queend/log"
	"queend/segment"
)

// spoolPush puts items off until push maintenance ends (R120). They get their
// message and transaction ids now, and are durable when it returns. Items
// that could not be stored later either fail at once.
func (b *Broker) spoolPush(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	results, g := b.spoolItems(tenant, producer, items)
	if g != nil {
		err := b.spool.commit(g)
		if b.report(jobSpool, err); err != nil {
			return nil, fmt.Errorf("spool: %w", err)
		}
	}
	// Maintenance may have ended since it was looked at.
	b.spool.wakeDrain()
	b.meters.pushed(results)
	return results, b.awaitAll(ctx)
}

// spoolItems gives the items their ids and adds them to a group of the spool, which is
// nil when all of them have failed.
func (b *Broker) spoolItems(tenant queend.ID, producer *string, items []PushItem) ([]PushResult, *spoolGroup) {
	b.spool.ordering.Lock()
	defer b.spool.ordering.Unlock()
	var id queend.ID
	encrypts := make([]bool, len(items))
	b.locked(func() {
		b.spool.minted = max(b.begin().timestamp, b.spool.minted+1)
		id = b.nextID(id, b.spool.minted)
		for i := range items {
			if q := b.state.queue(tenant, items[i].Queue); q != nil {
				encrypts[i] = q.options.EncryptionEnabled
			}
		}
	})
	var recs []byte
	spooled := 0
	results := make([]PushResult, len(items))
	for i := range items {
		id = b.nextID(id, 0)
		it, m := &items[i], b.spoolMessage(&items[i], id, producer)
		results[i] = PushResult{Status: PushBuffered, ID: m.ID, TxnID: m.TxnID, Queue: it.Queue, Offset: queend.NoOffset}
		if reason := b.spoolable(m, encrypts[i]); reason != "" {
			results[i].Status, results[i].ID, results[i].Error = PushFailed, queend.ID{}, reason
			continue
		}
		recs = spoolRecord(recs, tenant, it, m)
		spooled++
	}
	if spooled == 0 {
		return results, nil
	}
	return results, b.spool.join(recs, spooled)
}

func (b *Broker) spoolMessage(it *PushItem, id queend.ID, producer *string) *segment.Message {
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
func (b *Broker) spoolable(m *segment.Message, encrypts bool) (reason string) {
	if int64(len(m.Payload)+len(m.TxnID)) > b.cfg.EntryMaxBytes {
		return errTooLarge
	}
	if !encrypts || b.cfg.EncryptionKey == nil && !b.cfg.EncryptionRequired {
		return ""
	}
	if b.cfg.EncryptionKey == nil {
		return errNoKey
	}
	encrypted, err := b.encryptPayload(m.Payload)
	if err != nil {
		return errEncrypt
	}
	m.Payload, m.Encrypted = encrypted, true
	return ""
}

// initSpool finds out what an earlier run has left in the spool.
func (b *Broker) initSpool() {
	s := &b.spool
	s.sync, s.signal = b.cfg.Sync != log.SyncNever, make(chan struct{}, 1)
	s.number = b.state.spoolPosition.file
	files, err := b.spoolFiles()
	if err != nil {
		b.report(jobSpool, err)
		return
	}
	for _, n := range files {
		s.number = max(s.number, n)
		if n < b.state.spoolPosition.file {
			continue // drained; the drain removes it
		}
		items, err := countSpool(s.path(n), b.state.spoolPosition.from(n))
		if err != nil {
			b.report(jobSpool, err)
		}
		s.pending.Add(items)
	}
	if err := s.countFailed(); err != nil {
		b.report(jobSpool, err)
	}
	s.wakeDrain()
}
