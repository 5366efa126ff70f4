package admin

import (
	"context"

	"queend"
	"queend/internal/state"
)

// Pause stops deliveries to a group on a queue for some seconds, or until Resume if seconds is 0.
// Its leases stay valid. It returns the end of the pause, or nil if it has none.
func (svc *Service) Pause(ctx context.Context, tenant queend.ID, queue, group string, seconds int64) (until *int64, err error) {
	err = svc.changeGroup(ctx, tenant, queue, group, func(rec *state.Record, g *state.Group) {
		end := pauseEnd(rec.Timestamp, seconds)
		rec.Add(&state.GroupPaused{ID: g.ID, Until: end})
		if end != state.Never {
			until = &end
		}
	})
	return until, err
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

// Resume ends the pause of a group, and reports whether it had one.
func (svc *Service) Resume(ctx context.Context, tenant queend.ID, queue, group string) (wasPaused bool, err error) {
	err = svc.changeGroup(ctx, tenant, queue, group, func(rec *state.Record, g *state.Group) {
		if wasPaused = g.Paused(rec.Timestamp); wasPaused {
			rec.Add(&state.GroupPaused{ID: g.ID, Until: state.BeforeAll})
		}
	})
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
