package broker

import (
	"context"

	"queend"
)

// MaintenanceStatus is how the maintenance switches stand (docs/rules.md, S10).
type MaintenanceStatus struct {
	Maintenance    bool // pushes go to the spool
	PopMaintenance bool // pops are empty
	Buffered       int64
	Healthy        bool  // the last write to the spool, or from it, went well
	FailedFiles    int64 // records set aside, each a file
	FailedBytes    int64
}

// MaintenanceStatus reads the switches and the spool.
func (svc *adminService) MaintenanceStatus(ctx context.Context) (MaintenanceStatus, error) {
	s := svc.spoolStatus()
	svc.locked(func() { s.Maintenance, s.PopMaintenance = svc.state.maintenance, svc.state.popMaintenance })
	return s, svc.awaitAll(ctx)
}

func (svc *adminService) spoolStatus() MaintenanceStatus {
	s := svc.spool
	return MaintenanceStatus{
		Buffered: max(s.pending.Load(), 0), Healthy: !svc.jobs.failing(jobSpool), FailedFiles: s.failed.Load(),
		FailedBytes: s.failedBytes.Load(),
	}
}

// SetMaintenance switches push maintenance (R120), durably. Switched off, the
// spool is drained in the background.
func (svc *adminService) SetMaintenance(ctx context.Context, on bool) (MaintenanceStatus, error) {
	err := svc.setFlags(ctx, func(f *flagsSet) { f.maintenance = on })
	if err != nil {
		return MaintenanceStatus{}, err
	}
	svc.spool.wakeDrain()
	return svc.MaintenanceStatus(ctx)
}

// SetPopMaintenance switches pop maintenance (R121), durably. Switched on, it
// answers every parked pop at once.
func (svc *adminService) SetPopMaintenance(ctx context.Context, on bool) (MaintenanceStatus, error) {
	err := svc.setFlags(ctx, func(f *flagsSet) { f.popMaintenance = on })
	if err != nil {
		return MaintenanceStatus{}, err
	}
	return svc.MaintenanceStatus(ctx)
}

func (svc *adminService) setFlags(ctx context.Context, change func(*flagsSet)) error {
	var lsn queend.LSN
	svc.locked(func() {
		before := flagsSet{svc.state.maintenance, svc.state.popMaintenance}
		ev := before
		change(&ev)
		rec := svc.begin()
		if ev != before {
			rec.add(&ev)
		}
		lsn = svc.commit(rec)
	})
	return svc.await(ctx, lsn)
}
