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
func (b *Broker) every(interval time.Duration, wake <-chan struct{}, work func() error) {
	b.done.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for woken := wake; ; {
			select {
			case <-b.quit:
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
func (b *Broker) startTimers() { b.done.Go(b.timerLoop) }

// stopBackground ends the goroutines of every and startTimers, and waits for them.
func (b *Broker) stopBackground() {
	close(b.quit)
	b.done.Wait()
}

// stopping reports whether stopBackground has been called.
func (b *Broker) stopping() bool {
	select {
	case <-b.quit:
		return true
	default:
		return false
	}
}

// closeLog ends all waits for the log and closes it.
func (b *Broker) closeLog() error {
	close(b.stopped)
	return b.log.Close()
}

// wait returns after so many microseconds, or when the broker closes.
func (b *Broker) wait(microseconds int64) {
	select {
	case <-b.quit:
	case <-time.After(time.Duration(microseconds) * time.Microsecond):
	}
}

var errStopped = errors.New("the broker is closing")

// syncPoll is how often the log is asked whether it has synced, in the modes
// in which nobody waits for that.
const syncPoll = 2 * time.Millisecond

// awaitSynced returns when records through lsn survive a power cut, in every
// mode of syncing.
func (b *Broker) awaitSynced(lsn queend.LSN) error {
	if err := b.log.Wait(context.Background(), lsn); err != nil {
		return err
	}
	if b.log.Stats().Synced >= lsn {
		return nil
	}
	b.log.Roll() // syncs what is before it
	tick := time.NewTicker(syncPoll)
	defer tick.Stop()
	for b.log.Stats().Synced < lsn {
		// A failed or closed log says so here.
		if err := b.log.Wait(context.Background(), lsn); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-b.stopped:
			return errStopped
		}
	}
	return nil
}
