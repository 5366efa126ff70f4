package backup

import (
	"context"
	"errors"

	"queend/internal/backup/timeline"
	"queend/internal/engine"
	"queend/internal/state"
)

// restoreTime is how much longer than QUEEN_BACKUP_DAYS a moment stays in the bucket, so that a restore of it
// can finish.
const restoreTime = state.Day

// prune deletes what only moments before the window need (OS16). It deletes manifests first, so an interruption
// leaves every remaining base whole, and the next round deletes the rest.
func (svc *Shipper) prune(ctx context.Context) error {
	p, err := svc.shipNow(ctx, true) // an idle broker has no other occasion to notice a fork
	if err != nil {
		return err
	}
	numbers, err := p.Bases(ctx)
	if err != nil {
		return err
	}
	oldest, err := svc.oldestNeeded(ctx, p.Timeline, numbers)
	if err != nil || oldest == nil {
		return err
	}
	for _, n := range numbers {
		if n < oldest.Number {
			if err := p.DeleteBase(ctx, n); err != nil {
				return err
			}
		}
	}
	svc.update(func(p *progress) { p.horizon = oldest.Began })
	var failed error
	named := oldest.Parts() // a later base names no older part besides these
	err = p.Parts(ctx, func(part timeline.Part, base uint64) bool {
		if base <= oldest.Number && !named[part] {
			failed = p.DeletePart(ctx, part)
		}
		return base <= oldest.Number && failed == nil
	})
	if err := errors.Join(err, failed); err != nil {
		return err
	}
	err = p.Logs(ctx, timeline.FirstKey, func(e timeline.LogEntry) bool {
		if e.Key < oldest.Log {
			failed = p.DeleteLog(ctx, e.Key)
		}
		return e.Key < oldest.Log && failed == nil
	})
	return errors.Join(err, failed)
}

// oldestNeeded returns the last base from before the window, or nil. Both clocks must put it there. The system clock
// may have been set forward, and the steady one counts it as downtime if the machine starts with a fast clock.
func (svc *Shipper) oldestNeeded(ctx context.Context, t timeline.Timeline, numbers []uint64) (oldest *timeline.Base, err error) {
	steady, wall := svc.now(), svc.wallNow(engine.TaskBackupBase)
	window := svc.engine.Config.Objects.BackupDays*state.Day + restoreTime
	for _, n := range numbers {
		switch b, err := t.ReadBase(ctx, n); {
		case errors.Is(err, timeline.ErrDamaged):
		case err != nil:
			return nil, err
		case b.Began > steady-window, b.Time > wall-window && b.Time <= wall: // a time in the future says nothing
			return oldest, nil
		default:
			oldest = &b
		}
	}
	return oldest, nil
}
