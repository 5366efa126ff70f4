package broker

import (
	"context"
	"errors"
	"time"

	"queend"
)

// loop runs work once per interval, and when woken, until the broker closes.
// The work reports its own failures (see report). After a failure the loop
// waits for the interval even if it is woken: a failed flush wakes itself, and
// would otherwise retry without a pause.
func (b *Broker) loop(every time.Duration, wake <-chan struct{}, work func() error) {
	defer b.done.Done()
	tick := time.NewTicker(every)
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
		case <-b.storage.stopped:
			return errStopped
		}
	}
	return nil
}
