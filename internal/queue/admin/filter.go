package admin

import (
	"context"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// FilterTarget names the filter of a group on a queue.
type FilterTarget struct {
	Tenant       queend.ID
	Queue, Group string
	If           *Condition
}

// Filter returns the filter of a group for display, or "" if it has none.
func (svc *Service) Filter(ctx context.Context, at FilterTarget) (text string, err error) {
	svc.engine.Locked(func() {
		var g *state.Group
		g, err = svc.findGroup(at.Tenant, at.Queue, at.Group)
		if err == nil && g.Filter != nil {
			text, err = g.Filter.String(), at.If.checkFilter(g)
		}
	})
	if err != nil {
		return "", err
	}
	return text, svc.engine.AwaitAll(ctx)
}

// SetFilter replaces the filter of a group that has one on a queue (G4). It applies from the next claim on.
func (svc *Service) SetFilter(ctx context.Context, at FilterTarget, text string) error {
	filter, err := svc.engine.ParseFilter(text)
	if err != nil {
		return err
	}
	if filter == nil {
		return engine.Refuse(engine.CodeBadWhere, `the filter needs a condition; "data exists" matches every message`)
	}
	var refusal error
	err = svc.changeGroup(ctx, at.Tenant, at.Queue, at.Group, func(rec *state.Record, g *state.Group) {
		refusal = at.If.checkFilter(g)
		if refusal != nil {
			return
		}
		if g.Filter == nil {
			refusal = engine.Refuse(engine.CodeNotFound,
				fmt.Sprintf("group %.200q has no filter on queue %q", g.Name, at.Queue))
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
