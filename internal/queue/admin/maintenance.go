package admin

import (
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// MaintenanceStatus is the state of the maintenance switches and the spool (docs/rules/rules.md, S10).
type MaintenanceStatus struct {
	Maintenance    bool // pushes go to the spool
	PopMaintenance bool // pops are empty
	Held           bool // retention and timers wait, as they do after a restore (OS15)
	Buffered       int64
	Healthy        bool  // the last drain succeeded
	FailedFiles    int64 // records that could not be drained
	FailedBytes    int64
}

// MaintenanceStatus reads the switches and the spool.
func (svc *Service) MaintenanceStatus(ctx context.Context) (MaintenanceStatus, error) {
	s := svc.SpoolStatus()
	svc.engine.Locked(func() {
		s.Maintenance, s.PopMaintenance, s.Held = svc.state.Maintenance, svc.state.PopMaintenance, svc.state.Held()
	})
	return s, svc.engine.AwaitAll(ctx)
}

// SpoolStatus reads only the spool. The caller must not hold the state lock.
func (svc *Service) SpoolStatus() MaintenanceStatus {
	counts, err := svc.producer.CountSpool()
	if err != nil {
		svc.engine.Config.Log.Error("spool: the records that were set aside cannot be read", "error", err)
	}
	return MaintenanceStatus{
		Buffered: counts.Pending, FailedFiles: counts.Failed, FailedBytes: counts.FailedBytes,
		Healthy: err == nil && !svc.engine.Tasks.Failing(engine.TaskSpool),
	}
}

// SetMaintenance durably switches push maintenance (R120). Switching it off starts the drain.
func (svc *Service) SetMaintenance(ctx context.Context, on bool) (MaintenanceStatus, error) {
	err := svc.setFlags(ctx, func(f *state.FlagsSet) { f.Maintenance = on })
	if err != nil {
		return MaintenanceStatus{}, err
	}
	svc.producer.WakeDrain()
	return svc.MaintenanceStatus(ctx)
}

// SetPopMaintenance durably switches pop maintenance (R121). Switching it on ends all long polls.
func (svc *Service) SetPopMaintenance(ctx context.Context, on bool) (MaintenanceStatus, error) {
	err := svc.setFlags(ctx, func(f *state.FlagsSet) { f.PopMaintenance = on })
	if err != nil {
		return MaintenanceStatus{}, err
	}
	return svc.MaintenanceStatus(ctx)
}

// WarnOfHold tells the operator of a restored broker what it waits for.
func (svc *Service) WarnOfHold() {
	held := false
	if svc.engine.Locked(func() { held = svc.state.Held() }); held {
		svc.engine.Config.Log.Warn(`this broker was restored: retention and timers are held until "queend maintenance -release"`)
	}
}

// ReleaseHold durably ends the hold of a restored broker, if there is one.
func (svc *Service) ReleaseHold(ctx context.Context) (MaintenanceStatus, error) {
	svc.engine.Locked(func() {
		if svc.state.Held() {
			rec := svc.engine.Begin()
			rec.Add(&state.RowGone{Key: state.HoldRow})
			svc.engine.Commit(rec)
		}
	})
	return svc.MaintenanceStatus(ctx)
}

func (svc *Service) setFlags(ctx context.Context, change func(*state.FlagsSet)) error {
	var lsn queend.LSN
	svc.engine.Locked(func() {
		before := state.FlagsSet{Maintenance: svc.state.Maintenance, PopMaintenance: svc.state.PopMaintenance}
		ev := before
		change(&ev)
		rec := svc.engine.Begin()
		if ev != before {
			rec.Add(&ev)
		}
		lsn = svc.engine.Commit(rec)
	})
	return svc.engine.Await(ctx, lsn)
}
