package broker

import (
	"context"

	"queend/internal/queue/deadletter"

	"queend"
)

// Requests and results for dead letters.
type (
	DeadLetterQuery = deadletter.DeadLetterQuery
	DeadLetter      = deadletter.DeadLetter
	DeadLetterPage  = deadletter.DeadLetterPage
	ReplayTarget    = deadletter.ReplayTarget
	Replayed        = deadletter.Replayed
	BulkReplay      = deadletter.BulkReplay
	ReplaySummary   = deadletter.ReplaySummary
)

// DeadLetters lists dead letters, the newest first.
func (b *Broker) DeadLetters(ctx context.Context, q DeadLetterQuery) (DeadLetterPage, error) {
	return b.deadLetters.DeadLetters(ctx, q)
}

// DeleteDeadLetter removes one dead letter, and reports whether it existed.
func (b *Broker) DeleteDeadLetter(ctx context.Context, tenant, id queend.ID) (bool, error) {
	return b.deadLetters.DeleteDeadLetter(ctx, tenant, id)
}

// DeleteAddress removes the dead letters of one message, and returns their number.
func (b *Broker) DeleteAddress(ctx context.Context, tenant, partitionUUID queend.ID, txn []byte) (int, error) {
	return b.deadLetters.DeleteAddress(ctx, tenant, partitionUUID, txn)
}

// DeleteDeadLetters removes the dead letters that match a query, and returns their number.
func (b *Broker) DeleteDeadLetters(ctx context.Context, query DeadLetterQuery) (int, error) {
	return b.deadLetters.DeleteDeadLetters(ctx, query)
}

// ReplayByID pushes a dead letter again and removes it.
func (b *Broker) ReplayByID(ctx context.Context, tenant, id queend.ID, to ReplayTarget, producer *string) (Replayed, error) {
	return b.deadLetters.ReplayByID(ctx, tenant, id, to, producer)
}

// ReplayByAddress is ReplayByID for the newest dead letter of a message.
func (b *Broker) ReplayByAddress(ctx context.Context, tenant, partitionUUID queend.ID, txn []byte, producer *string) (Replayed, error) {
	return b.ReplayByAddressTo(ctx, tenant, partitionUUID, txn, ReplayTarget{}, producer)
}

// ReplayByAddressTo is ReplayByAddress with a target.
func (b *Broker) ReplayByAddressTo(ctx context.Context, tenant, partitionUUID queend.ID, txn []byte, to ReplayTarget, producer *string) (Replayed, error) {
	return b.deadLetters.ReplayByAddress(ctx, tenant, partitionUUID, txn, to, producer)
}

// ReplayDeadLetters replays the dead letters that match a query, the oldest first.
func (b *Broker) ReplayDeadLetters(ctx context.Context, query DeadLetterQuery, dryRun bool, producer *string) (ReplaySummary, error) {
	return b.ReplayMatches(ctx, BulkReplay{Query: query, DryRun: dryRun, Producer: producer})
}

// ReplayMatches is ReplayDeadLetters with all options of a bulk replay.
func (b *Broker) ReplayMatches(ctx context.Context, req BulkReplay) (ReplaySummary, error) {
	return b.deadLetters.ReplayMatches(ctx, req)
}
