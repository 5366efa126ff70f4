package deadletter

import (
	"context"

	"queend"
	"queend/internal/scan"
	"queend/internal/state"
	"queend/internal/store"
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
func (svc *Service) DeadLetters(ctx context.Context, q DeadLetterQuery) (DeadLetterPage, error) {
	selection, err := svc.selectDeadLetters(ctx, &q)
	if err != nil {
		return DeadLetterPage{}, err
	}
	chosen, total := selection.page(q.Limit, q.Offset)
	page, budget := DeadLetterPage{Total: total}, svc.scanner.NewPageBudget()
	err = svc.readDeadLetters(chosen, func(l DeadLetter) bool {
		if !budget.Fits(len(l.Payload), len(l.Error)+len(l.TxnID)+len(l.Headers)) {
			return false
		}
		page.Letters = append(page.Letters, l)
		return true
	})
	if err != nil {
		return page, err
	}
	return page, svc.AwaitAll(ctx)
}

// readDeadLetters reads dead letters in order and hands them to visit until that
// returns false. Those removed meanwhile are left out. It holds some at a
// time in memory, and payloads are opened outside the lock.
func (svc *Service) readDeadLetters(all []*state.DeadLetter, visit func(DeadLetter) bool) error {
	return scan.ReadEach(svc.scanner, all, svc.storedDeadLetter, func(d DeadLetter) bool {
		d.Payload, d.Encrypted = svc.Keys.Decrypt(d.Payload)
		d.Error = svc.Keys.DecryptText(d.Error)
		return visit(d)
	})
}

// storedDeadLetter is letter for scan.ReadEach.
func (svc *Service) storedDeadLetter(_ *store.IDLookup, messages *store.MessageLoader, l *state.DeadLetter) (d DeadLetter, found, ready bool) {
	if svc.State.DeadLetters[l.ID] != l {
		return d, false, true
	}
	d, _, found, ready = svc.Read(messages, l)
	return d, found, ready
}

// Read reads one dead letter as far as memory or the fetcher has it, with
// the payload and the error as stored. found is false when its queue goes away.
func (svc *Service) Read(messages *store.MessageLoader, l *state.DeadLetter) (d DeadLetter, m segment.Message, found, ready bool) {
	p := svc.State.Partitions.Get(l.Partition)
	if l.Queue.DeadLetterPartition == nil || p == nil {
		return d, m, false, true
	}
	m, found, ready = messages.Get(l.Queue.DeadLetterPartition, l.StoredAt)
	if !found || !ready {
		return d, m, false, ready
	}
	var body Body
	if err := body.Decode(m.Payload); err != nil {
		panic("broker: dead letter " + l.ID.String() + ": " + err.Error())
	}
	return DeadLetter{
		ID: l.ID, MessageID: body.id, TxnID: m.TxnID, Queue: l.Queue.Name, Partition: p.Name, PartitionUUID: p.UUID,
		Offset: l.Offset, Group: l.Group, Error: body.Text, RetryCount: body.Retries, Attempts: body.Attempts,
		FailedAt: l.FailedAt, EnqueuedAt: body.Enqueued, Producer: m.Producer, HasProducer: m.HasProducer,
		TraceID: m.TraceID, Headers: m.Headers, Payload: body.Payload,
	}, m, true, true
}

// At finds the dead letters of an address, the oldest first: the
// internal partition keeps every message under its original transaction id.
func (svc *Service) At(lookup *store.IDLookup, p *state.Partition, txn []byte) (found []*state.DeadLetter, ready bool) {
	box := p.Queue.DeadLetterPartition
	if box == nil || p.DeadLetters == 0 {
		return nil, true
	}
	for lo := box.Start; lo < box.End; {
		m, ready := lookup.Find(box, txn, 0, lo, box.End-1)
		if !ready {
			return nil, false
		}
		if !m.Found {
			break
		}
		if l := svc.State.DeadLetters[m.ID]; l != nil && l.Partition == p.ID {
			found = append(found, l)
		}
		lo = m.Offset + 1
	}
	return found, true
}
