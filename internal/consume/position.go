package consume

import (
	"queend/internal/engine"
	"queend/internal/produce"
)

// Position sets the cursor of a group in a transaction (X12).
type Position struct{ Queue string }

// planPositions adds x.riders.Positions to the record, which already has the acks and the pushes of p.
// It clears x.ready if it needs the disk. An error is as for engine.Rider.
func (x *transaction) planPositions(p *produce.PushPlan) error {
	if len(x.riders.Positions) > 0 {
		return &engine.Rollback{Reason: reasonBadRequest, Text: "positions is not supported by this broker"}
	}
	return nil
}
