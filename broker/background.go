package broker

import (
	"context"
	"errors"
	"time"

	"queend"
)

// every starts a goroutine that runs work once per interval, and when woken, until the broker closes.
// The work reports its own failures (see report). After a failure the loop
// waits for the interval even if it is woken: a failed flush wakes itself, and
// would otherwise retry without a pause.
func (e *engine) every(interval time.Duration, wake <-chan struct{}, work func() error) {
	e.done.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for woken := wake; ; {
			select {
			case <-e.quit:
				return
			case <-woken:
			case <-tick.C:
			}
			if woken = wake; work() != nil {
				woken = nil
			}
		}
	})
}

// startTimers starts the goroutine that fires timers.
func (e *engine) startTimers() { e.done.Go(e.timerLoop) }

// stopBackground ends the goroutines of every and startTimers, and waits for them.
func (e *engine) stopBackground() {
	close(e.quit)
	e.done.Wait()
}

// stopping reports whether stopBackground has been called.
func (e *engine) stopping() bool {
	select {
	case <-e.quit:
		return true
	default:
		return false
	}
}

// closeLog ends all waits for the log and closes it.
func (e *engine) closeLog() error {
	close(e.stopped)
	return e.log.Close()
}

// wait returns after so many microseconds, or when the broker closes.
func (e *engine) wait(microseconds int64) {
	select {
	case <-e.quit:
	case <-time.After(time.Duration(microseconds) * time.Microsecond):
	}
}

var errStopped = errors.New("the broker is closing")

// syncPoll is how often the log is asked whether it has synced, in the modes
// in which nobody waits for that.
const syncPoll = 2 * time.Millisecond

// awaitSynced returns when records through lsn survive a power cut, in every
// mode of syncing.
func (e *engine) awaitSynced(lsn queend.LSN) error {
	if err := e.log.Wait(context.Background(), lsn); err != nil {
		return err
	}
	if e.log.Stats().Synced >= lsn {
		return nil
	}
	e.log.Roll() // syncs what is before it
	tick := time.NewTicker(syncPoll)
	defer tick.Stop()
	for e.log.Stats().Synced < lsn {
		// A failed or closed log says so here.
		if err := e.log.Wait(context.Background(), lsn); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-e.stopped:
			return errStopped
		}
	}
	return nil
}
