package consume

import (
	"fmt"

	"queend"
	"queend/internal/engine"
)

// The limits of a transaction's positions (X16).
const (
	MaxPositions     = 16384
	maxMetadataBytes = 4096
)

const reasonQueueNotFound = "queue_not_found"

// Position sets the cursor of a group in a transaction (docs/rules/position-rules.md).
type Position struct {
	Queue     string
	Partition string // "": DefaultPartition
	Group     string
	Offset    queend.Offset // the next that the group reads; it may lie outside the partition
	Forget    bool          // remove the cursor instead
	Metadata  string
	Mode      string // subscriptionMode as sent, for a group that is new
}

// check makes the checks that need no state.
func (pos *Position) check() *engine.Rollback {
	switch err := engine.CheckNames(pos.Queue, pos.Partition, pos.Group); {
	case pos.Queue == "" || pos.Group == "":
		return &engine.Rollback{Reason: reasonBadRequest, Text: "queue and consumerGroup must not be empty"}
	case pos.Offset < 0:
		return &engine.Rollback{Reason: reasonBadRequest, Text: "offset must not be negative"}
	case err != nil:
		return &engine.Rollback{Reason: reasonNameTooLong, Text: err.Error()}
	case len(pos.Metadata) > maxMetadataBytes:
		return &engine.Rollback{Reason: reasonTooLarge, Text: fmt.Sprintf("metadata is longer than %d bytes", maxMetadataBytes)}
	}
	return nil
}

// planPositions adds x.riders.Positions to the record, which already has the acks and the pushes. An
// error is as for engine.Rider.
func (x *transaction) planPositions() error {
	positions := x.riders.Positions
	if len(positions) == 0 {
		return nil
	}
	if len(positions) > MaxPositions {
		return &engine.Rollback{Reason: reasonBadRequest, Text: fmt.Sprintf("positions has more than %d elements", MaxPositions)}
	}
	plan := x.svc.newPositionPlan(x.tenant, x.rec)
	for _, acked := range x.order {
		plan.cursors[cursorKey{acked.Partition.ID, acked.Group.ID}] = acked.cursor
	}
	for i := range positions {
		if rollback := plan.add(&positions[i]); rollback != nil {
			rollback.Text = fmt.Sprintf("QTXN positions[%d]: %s; transaction rolled back", i, rollback.Text)
			return rollback
		}
	}
	if plan.refused != nil {
		return plan.refused
	}
	return nil
}
