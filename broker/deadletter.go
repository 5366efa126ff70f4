package broker

import (
	"context"

	"queend"
	"queend/segment"
)

// DeadLetterQuery chooses dead letters of a tenant. What is left zero chooses
// all.
type DeadLetterQuery struct {
	Tenant        queend.ID
	Queue         *string // nil: every queue; "" is a name
	Group         string
	Partition     string // name
	ErrorContains string
	From, To      int64 // of the failure, microseconds, To excluded; 0: open
	Limit, Offset int   // a page; Limit 0 or less: none
}

// DeadLetter is one dead letter as a client sees it (S6, A5).
type DeadLetter struct {
	ID            queend.ID
	MessageID     queend.ID // the original's
	TxnID         []byte
	Queue         string
	Partition     string
	PartitionUUID queend.ID
	Offset        queend.Offset // the original's
	Group         string
	Error         string
	RetryCount    int64
	Attempts      int64
	FailedAt      int64 // microseconds
	EnqueuedAt    int64 // microseconds
	Producer      []byte
	HasProducer   bool
	TraceID       queend.ID
	Headers       []byte
	Payload       []byte // decrypted where that was possible
	Encrypted     bool   // it was decrypted for this read (R103)
}

// DeadLetterPage is a page of dead letters and how many the query chooses.
type DeadLetterPage struct {
	Letters []DeadLetter
	Total   int
}

// DeadLetters lists dead letters, the newest failure first. A page ends
// early, after at least one row, at Config.PopMaxBytes of payload.
func (svc *deadLetterService) DeadLetters(ctx context.Context, q DeadLetterQuery) (DeadLetterPage, error) {
	selection, err := svc.selectDeadLetters(ctx, &q)
	if err != nil {
		return DeadLetterPage{}, err
	}
	chosen, total := selection.page(q.Limit, q.Offset)
	page, budget := DeadLetterPage{Total: total}, svc.scanner.newPageBudget()
	err = svc.readDeadLetters(chosen, func(l DeadLetter) bool {
		if !budget.fits(len(l.Payload), len(l.Error)+len(l.TxnID)+len(l.Headers)) {
			return false
		}
		page.Letters = append(page.Letters, l)
		return true
	})
	if err != nil {
		return page, err
	}
	return page, svc.awaitAll(ctx)
}

// readDeadLetters reads dead letters in order and hands them to visit until that
// returns false. Those removed meanwhile are left out. It holds some at a
// time in memory, and payloads are opened outside the lock.
func (svc *deadLetterService) readDeadLetters(all []*deadLetter, visit func(DeadLetter) bool) error {
	return readEach(svc.scanner, all, svc.storedDeadLetter, func(d DeadLetter) bool {
		d.Payload, d.Encrypted = svc.keys.decryptPayload(d.Payload)
		d.Error = svc.keys.decryptText(d.Error)
		return visit(d)
	})
}

// storedDeadLetter is letter for readEach.
func (svc *deadLetterService) storedDeadLetter(_ *idLookup, messages *messageLoader, l *deadLetter) (d DeadLetter, found, ready bool) {
	if svc.state.deadLetters[l.id] != l {
		return d, false, true
	}
	d, _, found, ready = svc.readDeadLetter(messages, l)
	return d, found, ready
}

// readDeadLetter reads one dead letter as far as memory or the fetcher has it, with
// the payload and the error as stored. found is false when its queue goes away.
func (svc *deadLetterService) readDeadLetter(messages *messageLoader, l *deadLetter) (d DeadLetter, m segment.Message, found, ready bool) {
	p := svc.state.partitions.get(l.partition)
	if l.queue.deadLetterPartition == nil || p == nil {
		return d, m, false, true
	}
	m, found, ready = messages.get(l.queue.deadLetterPartition, l.storedAt)
	if !found || !ready {
		return d, m, false, ready
	}
	var body deadLetterBody
	if err := body.decode(m.Payload); err != nil {
		panic("broker: dead letter " + l.id.String() + ": " + err.Error())
	}
	return DeadLetter{
		ID: l.id, MessageID: body.id, TxnID: m.TxnID, Queue: l.queue.name, Partition: p.name, PartitionUUID: p.uuid,
		Offset: l.offset, Group: l.group, Error: body.text, RetryCount: body.retries, Attempts: body.attempts,
		FailedAt: l.failedAt, EnqueuedAt: body.enqueued, Producer: m.Producer, HasProducer: m.HasProducer,
		TraceID: m.TraceID, Headers: m.Headers, Payload: body.payload,
	}, m, true, true
}

// deadLettersAt finds the dead letters of an address, the oldest first: the
// internal partition keeps every message under its original transaction id.
func (svc *deadLetterService) deadLettersAt(lookup *idLookup, p *partition, txn []byte) (found []*deadLetter, ready bool) {
	box := p.queue.deadLetterPartition
	if box == nil || p.deadLetters == 0 {
		return nil, true
	}
	for lo := box.start; lo < box.end; {
		m, ready := lookup.find(box, txn, 0, lo, box.end-1)
		if !ready {
			return nil, false
		}
		if !m.found {
			break
		}
		if l := svc.state.deadLetters[m.id]; l != nil && l.partition == p.id {
			found = append(found, l)
		}
		lo = m.offset + 1
	}
	return found, true
}
