package admin

import (
	"context"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// SetFilter replaces the filter of a group that has one on a queue (G4). It applies from the next claim on.
func (svc *Service) SetFilter(ctx context.Context, tenant queend.ID, queue, group, text string) error {
	filter, err := svc.engine.ParseFilter(text)
	if err != nil {
		return err
	}
	if filter == nil {
		return engine.Refuse(engine.CodeBadWhere, `the filter needs a condition; "data exists" matches every message`)
	}
	var refusal error
	err = svc.changeGroup(ctx, tenant, queue, group, func(rec *state.Record, g *state.Group) {
		if g.Filter == nil {
			refusal = engine.Refuse(engine.CodeNotFound, fmt.Sprintf("group %.200q has no filter on queue %q", g.Name, queue))
		} else if g.Filter.Canonical() != filter.Canonical() {
			rec.Add(&state.GroupFiltered{ID: g.ID, Filter: filter})
			outcome.For(svc.engine, rec, g).MarkChange()
		}
	})
	if err != nil {
		return err
	}
	return refusal
}
