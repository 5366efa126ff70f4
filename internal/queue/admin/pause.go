package admin

import (
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Pause stops deliveries to a group on a queue for some seconds, or until Resume if seconds is 0.
// Its leases stay valid. It returns the end of the pause, or nil if it has none.
//
// The pause of a worker never shortens another, which may be that of an operator.
func (svc *Service) Pause(ctx context.Context, at FlowTarget, seconds int64) (until *int64, err error) {
	if err := engine.CheckNames(at.Queue, "", at.Group); err != nil && at.AsWorker { // others create nothing
		return nil, err
	}
	hasGroup := func(q *state.Queue, group string) (err error) {
		if q.HasActiveGroup() {
			_, err = groupOf(q, group)
		}
		return err
	}
	err = svc.withNewQueue(ctx, at, hasGroup, func(q *state.Queue, group string) error {
		if at.AsWorker && !q.HasActiveGroup() {
			if err := svc.registerFirstGroup(q, group); err != nil {
				return err
			}
		}
		g, err := svc.findGroup(at.Tenant, at.Queue, group)
		if err != nil {
			return err
		}
		rec := svc.engine.Begin()
		end := pauseEnd(rec.Timestamp, seconds)
		if at.AsWorker {
			end = max(end, g.PausedUntil)
		}
		if end != g.PausedUntil {
			rec.Add(&state.GroupPaused{ID: g.ID, Until: end})
			svc.engine.Commit(rec)
		}
		if end != state.Never {
			until = &end
		}
		return nil
	})
	return until, err
}

// registerFirstGroup registers a group as the first pop of a worker would, because only a group can hold a pause.
func (svc *Service) registerFirstGroup(q *state.Queue, name string) error {
	rec := svc.engine.Begin()
	var ev *state.GroupSet
	if kept := q.Groups[name]; kept != nil {
		ev = kept.Activation()
	} else {
		ev = svc.engine.NewGroup(rec, q.ID, name, state.Subscription{Mode: "all", Seed: state.BeforeAll}, false)
	}
	if err := svc.engine.Memory.AddGroupSet(rec, ev); err != nil {
		return err
	}
	svc.engine.Commit(rec)
	if engine.HasWorkerGroups(q) {
		svc.engine.NoteReader(q.Groups[name], true, svc.engine.Now())
	}
	return nil
}

// pauseEnd returns the end of a pause that begins now. With 0 seconds it has none.
func pauseEnd(now, seconds int64) int64 {
	if seconds <= 0 {
		return state.Never
	}
	return now + min(seconds, maxPauseSeconds)*state.Second
}

// maxPauseSeconds is a hundred years, which keeps the end of a pause a valid date.
const maxPauseSeconds = 100 * 365 * 24 * 3600

// Resume ends the pause of a group, and reports whether it had one. A worker may ask before the queue has a group.
func (svc *Service) Resume(ctx context.Context, at FlowTarget) (wasPaused bool, err error) {
	hasGroups := false
	err = svc.withQueue(ctx, at, func(q *state.Queue, group string) error {
		hasGroups = q.HasActiveGroup()
		g, err := svc.findGroup(at.Tenant, at.Queue, group)
		if err != nil {
			return err
		}
		rec := svc.engine.Begin()
		if wasPaused = g.Paused(rec.Timestamp); wasPaused {
			rec.Add(&state.GroupPaused{ID: g.ID, Until: state.BeforeAll})
		}
		svc.engine.Commit(rec)
		return nil
	})
	if at.AsWorker && !hasGroups && engine.IsNotFound(err) {
		return false, svc.engine.AwaitAll(ctx)
	}
	return wasPaused, err
}

// changeGroup commits the events that plan adds for an existing group.
func (svc *Service) changeGroup(ctx context.Context, tenant queend.ID, queue, group string, plan func(*state.Record, *state.Group)) (err error) {
	var lsn queend.LSN
	svc.engine.Locked(func() {
		var g *state.Group
		if g, err = svc.findGroup(tenant, queue, group); err == nil {
			rec := svc.engine.Begin()
			plan(rec, g)
			lsn = svc.engine.Commit(rec)
		}
	})
	if err != nil {
		return err
	}
	return svc.engine.Await(ctx, lsn)
}
