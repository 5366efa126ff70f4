package broker

import (
	"context"

	"queend"
	"queend/internal/inspect/query"
	"queend/internal/queue/consume"
)

// Position sets the cursor of a group in a transaction.
type Position = consume.Position

// MaxPositions is the most positions that a transaction may have.
const MaxPositions = consume.MaxPositions

// StoredPosition is the cursor of a group on a partition, as an offset.
type StoredPosition = query.StoredPosition

// ReadPositions fills in entries that name a queue and a partition, all as of one moment.
func (b *Broker) ReadPositions(ctx context.Context, tenant queend.ID, group string, entries []StoredPosition) error {
	return b.query.ReadPositions(ctx, tenant, group, entries)
}

// EachPosition passes all positions of a group to visit in parts, which it must not keep.
func (b *Broker) EachPosition(ctx context.Context, tenant queend.ID, group string, visit func([]StoredPosition) error) error {
	return b.query.EachPosition(ctx, tenant, group, visit)
}
