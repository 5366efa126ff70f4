package scenario

import (
	"context"
	"fmt"
	"time"

	"queend/bench/internal/load"
)

// measureCalls measures one round of request and reply.
func (s *contender) measureCalls(ctx context.Context, d time.Duration) (load.Metrics, error) {
	system, ok := s.Fixture.System.(load.Replier)
	if !ok || s.Fixture.Shape.Batch != 1 {
		return nil, fmt.Errorf("%s cannot make calls in batches of %d", s.Result.System, s.Fixture.Shape.Batch)
	}
	return s.MeasureCalls(ctx, system, s.feeders, load.Pace{Time: d})
}
