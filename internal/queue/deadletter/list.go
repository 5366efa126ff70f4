package deadletter

import (
	"context"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// DeadLetterQuery selects a tenant's dead letters. Zero fields match everything.
type DeadLetterQuery struct {
	Tenant        queend.ID
	Queue         *string // nil: every queue; "" is a name
	Group         string
	Partition     string // the name of the partition
	ErrorContains string
	Signature     uint64    // see ErrorKind
	ID            queend.ID // of one dead letter
	From, To      int64     // time of failure in microseconds, To excluded; 0: unbounded
	Limit, Offset int       // Limit 0 or less gives an empty page
}

// DeadLetter is one dead letter as a client sees it (S6, A5).
type DeadLetter struct {
	ID            queend.ID
	MessageID     queend.ID // the id of the original message
	TxnID         []byte
	Queue         string
	Partition     string
	PartitionUUID queend.ID
	Offset        queend.Offset // the offset of the original message
	Group         string
	Error         string
	LastError     string // the last error that a worker reported, if Error is not from a worker (A5)
	RetryCount    int64
	Attempts      int64
	FailedAt      int64 // microseconds
	EnqueuedAt    int64 // microseconds
	Producer      []byte
	HasProducer   bool
	TraceID       queend.ID
	Headers       []byte
	Payload       []byte // decrypted if possible
	Encrypted     bool   // Payload was decrypted for this read (R103)
	Priority      uint8
}

// DeadLetterPage is one page of dead letters and the total number of matches.
type DeadLetterPage struct {
	Letters []DeadLetter
	Total   int
}

// DeadLetters lists dead letters, the newest first. A page ends early at Config.PopMaxBytes of
// payload, but holds at least one.
func (svc *Service) DeadLetters(ctx context.Context, q DeadLetterQuery) (DeadLetterPage, error) {
	selection, err := svc.selectDeadLetters(ctx, &q)
	if err != nil {
		return DeadLetterPage{}, err
	}
	chosen, total := selection.page(q.Limit, q.Offset)
	page, budget := DeadLetterPage{Total: total}, svc.scanner.NewPageBudget(ctx)
	err = svc.readDeadLetters(ctx, chosen, func(d DeadLetter) bool {
		if !budget.Fits(len(d.Payload), len(d.Error)+len(d.LastError)+len(d.TxnID)+len(d.Headers)) {
			return false
		}
		page.Letters = append(page.Letters, d)
		return true
	})
	if err != nil {
		return page, err
	}
	return page, svc.engine.AwaitAll(ctx)
}

// readDeadLetters passes decrypted dead letters to visit until it returns false. It reads a few at
// a time, and skips those that were removed meanwhile.
func (svc *Service) readDeadLetters(ctx context.Context, all []*state.DeadLetter, visit func(DeadLetter) bool) error {
	return store.ReadEach(ctx, svc.scanner, all, svc.storedDeadLetter, func(d DeadLetter) bool {
		d.Payload, d.Encrypted = svc.engine.Keys.Decrypt(d.Payload)
		d.Error, d.LastError = svc.engine.Keys.DecryptText(d.Error), svc.engine.Keys.DecryptText(d.LastError)
		return visit(d)
	})
}

// storedDeadLetter adapts Read to store.ReadEach.
func (svc *Service) storedDeadLetter(_ *store.IDLookup, messages *store.MessageLoader, dl *state.DeadLetter) (d DeadLetter, found, ready bool) {
	if svc.state.DeadLetters[dl.ID] != dl {
		return d, false, true
	}
	d, _, found, ready = svc.Read(messages, dl)
	return d, found, ready
}

// Read returns a dead letter without decrypting it. ready is false if messages must load first,
// and found is false if its queue is being deleted. The caller holds the lock.
func (svc *Service) Read(messages *store.MessageLoader, dl *state.DeadLetter) (d DeadLetter, m segment.Message, found, ready bool) {
	p := svc.state.Partitions.Get(dl.Partition)
	if dl.Queue.DeadLetterPartition == nil || p == nil {
		return d, m, false, true
	}
	m, found, ready = messages.Get(dl.Queue.DeadLetterPartition, dl.StoredAt)
	if !found || !ready {
		return d, m, false, ready
	}
	var body Body
	if err := body.Decode(m.Payload); err != nil {
		panic("broker: dead letter " + dl.ID.String() + ": " + err.Error())
	}
	return DeadLetter{
		ID: dl.ID, MessageID: body.id, TxnID: m.TxnID, Queue: dl.Queue.Name, Partition: p.Name, PartitionUUID: p.UUID,
		Offset: dl.Offset, Group: dl.Group, Error: body.Text, RetryCount: body.Retries, Attempts: body.Attempts,
		FailedAt: dl.FailedAt, EnqueuedAt: body.Enqueued, Producer: m.Producer, HasProducer: m.HasProducer,
		TraceID: m.TraceID, Headers: m.Headers, Payload: body.Payload, LastError: body.LastError, Priority: m.Priority,
	}, m, true, true
}
