package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"queend/internal/engine"
)

// finishPause is the time between two attempts of Finish.
const finishPause = 500 * time.Millisecond

var errBaseUnfinished = errors.New("the upload of a base has not ended")

// ErrNotBackedUp is wrapped by the errors of a stop after which the bucket may not restore every acknowledged write.
var ErrNotBackedUp = errors.New("the backup is incomplete")

// Finish makes every acknowledged write restorable before the broker closes, or says what the bucket lacks (OS8).
func (svc *Shipper) Finish(ctx context.Context) error {
	if !svc.enabled() || !svc.engine.Plans() {
		return nil
	}
	limit := svc.engine.Config.Objects.StopTime
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	svc.finishing.Store(true)
	check := sync.OnceFunc(func() { svc.checkAtStop(ctx) })
	err := svc.shipAll(ctx, check)
	for first := true; mayPass(err) && ctx.Err() == nil && !svc.engine.Config.Manual; first = false {
		if first {
			svc.engine.Config.Log.Warn("backup: the stop waits for the bucket", "atMost", limit.String(), "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(finishPause):
			next := svc.shipAll(ctx, check)
			if next == nil || ctx.Err() == nil { // the cause says more than a timeout
				err = next
			}
		}
	}
	if err != nil {
		err = svc.unfinished(err)
	}
	if err = cmp.Or(err, svc.snapshot().unmendable); err != nil {
		return fmt.Errorf("%w: %w", ErrNotBackedUp, err)
	}
	return nil
}

func mayPass(err error) bool {
	isFinal := errors.Is(err, errForked) || errors.Is(err, errOtherBackup) || errors.Is(err, engine.ErrRetired)
	return err != nil && !isFinal
}

// shipAll ships the log, and a base if there is none from which that can be restored. Before it decides that, it calls
// check.
func (svc *Shipper) shipAll(ctx context.Context, check func()) error {
	if _, err := svc.shipNow(ctx, false); err != nil {
		return err
	}
	check()
	if p := svc.snapshot(); !p.knowsNewest() || p.lacksBase() {
		if err := svc.mend(ctx, p.position); err != nil {
			return err
		}
	}
	_, err := svc.shipNow(ctx, false) // the hint then has the newest base
	return err
}

// checkAtStop makes one attempt. A bucket that is too large for its time is no reason to warn.
func (svc *Shipper) checkAtStop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(engine.WithTask(ctx, engine.TaskBackupBase),
		svc.engine.Config.Objects.CheckTimeAtStop())
	defer cancel()
	var err error
	select {
	case svc.basing <- struct{}{}: // the jobs of a member still run
		p := svc.snapshot().position
		err = svc.findNewest(ctx, p)
		if err == nil {
			err = svc.check(ctx, p)
		}
		<-svc.basing
	case <-ctx.Done():
		err = ctx.Err()
	}
	const advice = `; "queend bucket drill" does that`
	if err != nil && ctx.Err() != nil {
		svc.engine.Config.Log.Info("backup: the stop has had no time to check the whole bucket" + advice)
	} else if err != nil {
		svc.engine.Tasks.LogFailure(slog.LevelWarn, "backup: the stop could not check the bucket"+advice, err)
	}
}

// mend uploads a base unless the present can be restored from the newest.
func (svc *Shipper) mend(ctx context.Context, p position) error {
	select {
	case svc.basing <- struct{}{}:
		defer func() { <-svc.basing }()
	default:
		return errBaseUnfinished
	}
	if svc.base.newest.Timeline != p.ID || !svc.base.known {
		if err := svc.findNewest(ctx, p); err != nil {
			return err
		}
	}
	if svc.base.restores(p) {
		return nil
	}
	return svc.makeBase(engine.WithTask(ctx, engine.TaskBackupBase))
}

// unfinished says what the bucket lacks after a failure. It returns nil if only the last look at the bucket has failed.
func (svc *Shipper) unfinished(cause error) error {
	p := svc.snapshot()
	switch {
	case svc.engine.Log.Durable() >= p.position.nextKey:
		return fmt.Errorf("the bucket lacks the writes since %s; keep the data directory, which has them: %v",
			time.UnixMicro(p.lacksSince()).UTC().Format(time.RFC3339Nano), cause)
	case !p.knowsNewest() || p.lacksBase():
		return fmt.Errorf("the bucket has the last writes, but no base for them in this timeline; "+
			`keep the data directory unless "queend bucket drill" succeeds: %v`, cause)
	}
	return nil
}
