package broker

import (
	"context"

	"queend"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/stream"
)

// The requests and results of stream processors (docs/rules/stream-rules.md).
type (
	StreamRegistration = stream.Registration
	StreamRegistered   = stream.Registered
	StreamQuery        = stream.Listed
	StreamAddress      = stream.Address
	StreamRead         = stream.Read
	StreamSnapshot     = stream.Snapshot
	StreamRow          = stream.Row
	StreamCycle        = stream.Cycle
	StreamOp           = stream.Op
	StreamStats        = stream.Stats
	CycleAck           = consume.CycleAck
	CycleOutcome       = consume.CycleOutcome
	CycleStatus        = consume.CycleStatus
	CyclePush          = consume.CyclePush
)

// The values of CycleStatus.
const (
	CycleCommitted = consume.CycleCommitted
	CycleRefused   = consume.CycleRefused
	CycleSkipped   = consume.CycleSkipped
	CycleRepeated  = consume.CycleRepeated
)

// MaxCycleItems is how many state operations a cycle may have, and how many pushes.
const MaxCycleItems = stream.MaxItems

// ErrStreamScope refuses a request about a query whose source or sink is outside the scope of its
// context.
var ErrStreamScope = stream.ErrScope

// SetMessageID makes a push, a transaction or a cycle store an item under the given message id, unless that is zero.
func SetMessageID(it *PushItem, id queend.ID) { produce.SetClientsID(it, id) }

// RegisterStream creates or updates a query. A conflict of hashes is an outcome, not an error.
func (b *Broker) RegisterStream(ctx context.Context, tenant queend.ID, req StreamRegistration) (StreamRegistered, error) {
	return b.streams.Register(ctx, tenant, req)
}

// StreamQueries returns up to limit queries whose names sort after a name, and whether there are
// more.
func (b *Broker) StreamQueries(ctx context.Context, tenant queend.ID, after string, limit int) (page []StreamQuery, more bool, err error) {
	return b.streams.Queries(ctx, tenant, after, limit)
}

// StreamState returns the state rows of a query on one partition.
func (b *Broker) StreamState(ctx context.Context, tenant queend.ID, read StreamRead) (*StreamSnapshot, error) {
	return b.streams.Read(ctx, tenant, read)
}

// StreamCycle changes state rows, pushes and acks atomically. A refused cycle is an outcome, not an
// error. producer is the subject of the caller's token, or nil.
func (b *Broker) StreamCycle(ctx context.Context, tenant queend.ID, producer *string, c *StreamCycle) (CycleOutcome, error) {
	return b.streams.Cycle(ctx, tenant, producer, c)
}

// StreamStats counts the cycles that this broker has answered.
func (b *Broker) StreamStats() StreamStats { return b.streams.Stats() }
