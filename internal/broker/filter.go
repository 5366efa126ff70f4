package broker

import (
	"context"

	"queend"
	"queend/internal/engine"
)

// The codes of refusals that concern a filter (G3).
const (
	CodeBadWhere        = engine.CodeBadWhere
	CodeWhereMismatch   = engine.CodeWhereMismatch
	CodeNoQueueToFilter = engine.CodeNoQueueToFilter
)

// SetFilter replaces the filter of a group that has one on a queue. The filter is in either form of PopRequest.Where.
func (b *Broker) SetFilter(ctx context.Context, tenant queend.ID, queue, group, filter string) error {
	return b.admin.SetFilter(ctx, tenant, queue, group, filter)
}
