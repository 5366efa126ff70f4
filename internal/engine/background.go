package engine

import (
	"context"
	"errors"
	"runtime/pprof"
	"time"

	"queend"
)

// Task declares when a background task runs. It has either Run or Tick.
type Task struct {
	Kind  TaskKind
	Every time.Duration
	Wake  <-chan struct{} // starts a round early; may be nil
	Run   func() error
	Tick  func() (wait int64) // returns the microseconds until its next round, which replace Every

	// Report makes each round an Attempt. It does not suit a task that requests or other tasks also do, or whose
	// idle rounds must not clear a failure. Such a task reports from where it does the work.
	Report bool
}

// Start runs a task on a goroutine until the broker closes. After a failure it ignores Wake until the next
// interval, because a failed flush wakes itself and would otherwise retry without a pause.
func (ts *Tasks) Start(t Task) {
	ts.done.Go(func() {
		pprof.SetGoroutineLabels(jobLabels[t.Kind])
		tick := time.NewTicker(t.Every)
		defer tick.Stop()
		for woken := t.Wake; ; {
			select {
			case <-ts.Context.Done():
				return
			case <-woken:
			case <-tick.C:
			}
			woken = t.Wake
			if t.Tick != nil {
				ts.engine.Meters.Run(t.Kind, func() { tick.Reset(max(time.Duration(t.Tick())*time.Microsecond, 1)) })
			} else if ts.RunOnce(t) != nil {
				woken = nil
			}
		}
	})
}

// RunOnce does one round of a task that has Run.
func (ts *Tasks) RunOnce(t Task) error {
	ts.engine.Meters.count(t.Kind, running, 1)
	defer ts.engine.Meters.count(t.Kind, running, -1)
	if t.Report {
		return ts.Attempt(t.Kind, t.Run)
	}
	return t.Run()
}

// Stop ends the tasks and all waits for the bucket, and returns when the tasks have ended.
func (ts *Tasks) Stop() {
	ts.cancel()
	ts.done.Wait()
}

// Stopping reports whether Stop has been called.
func (ts *Tasks) Stopping() bool { return ts.Context.Err() != nil }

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
	case <-e.Tasks.Context.Done():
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
		if err := e.Log.Err(); err != nil {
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
