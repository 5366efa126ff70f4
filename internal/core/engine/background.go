package engine

import (
	"context"
	"errors"
	"time"

	"queend"
)

// Every starts a goroutine that runs work once per interval and whenever wake receives, until the
// broker closes. The work reports its own failures (see Report). After a failure the goroutine
// ignores wake until the next interval, because a failed flush wakes itself and would otherwise
// retry without a pause.
func (e *Engine) Every(interval time.Duration, wake <-chan struct{}, work func() error) {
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
			woken = wake
			if work() != nil {
				woken = nil
			}
		}
	})
}

// StartTimers starts the goroutine that fires timers.
func (e *Engine) StartTimers() { e.done.Go(e.timerLoop) }

// StopBackground ends the goroutines of Every and StartTimers, and waits for them.
func (e *Engine) StopBackground() {
	close(e.quit)
	e.done.Wait()
}

// Stopping reports whether StopBackground has been called.
func (e *Engine) Stopping() bool {
	select {
	case <-e.quit:
		return true
	default:
		return false
	}
}

// CloseLog ends all waits for the log and closes it.
func (e *Engine) CloseLog() error {
	close(e.stopped)
	if e.Replica != nil {
		return errors.Join(e.Replica.Journal.Close(), e.Log.Close())
	}
	return e.Log.Close()
}

// Sleep returns after a time, or when the broker closes.
func (e *Engine) Sleep(microseconds int64) {
	select {
	case <-e.quit:
	case <-time.After(time.Duration(microseconds) * time.Microsecond):
	}
}

var ErrStopped = errors.New("the broker is closing")

// syncPoll is how often AwaitSynced checks the log in the sync modes where commits do not wait for
// a sync.
const syncPoll = 2 * time.Millisecond

// AwaitSynced returns when the records through lsn would survive a power cut, whatever the sync
// mode.
func (e *Engine) AwaitSynced(lsn queend.LSN) error {
	if err := e.Log.Wait(context.Background(), lsn); err != nil {
		return err
	}
	if e.Log.Stats().Synced >= lsn {
		return nil
	}
	e.Log.Roll() // this syncs the current file
	tick := time.NewTicker(syncPoll)
	defer tick.Stop()
	for e.Log.Stats().Synced < lsn {
		// Wait fails if the log has failed or is closed.
		if err := e.Log.Wait(context.Background(), lsn); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-e.stopped:
			return ErrStopped
		}
	}
	return nil
}

// Notify wakes the goroutine that receives from a channel with a buffer of one. It never blocks, because
// a wake-up that is still pending makes another one unnecessary.
func Notify(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
