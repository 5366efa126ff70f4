package engine

import "queend/internal/state"

// RetryAfter is the pause after a failure of expensive work on the local disk.
const RetryAfter = 5 * state.Second

// pauses space the attempts of a task that fails, and double from first to longest. The other tasks have none, and
// are tried again in their next round.
var pauses = [taskCount]struct{ first, longest int64 }{
	TaskCheckpoint:    {RetryAfter, RetryAfter},
	TaskDedupIndex:    {RetryAfter, RetryAfter}, // for all queues; their pushes search the runs meanwhile
	TaskErase:         {state.Second, 30 * state.Second},
	TaskScrub:         {state.Second, 30 * state.Second},
	TaskBackupLog:     {state.Second, 30 * state.Second},
	TaskBackupBase:    {5 * state.Second, 5 * state.Minute},
	TaskOffload:       {state.Second, state.Minute},
	TaskObjectCleanup: {state.Second, state.Minute},
}

// Pausing reports whether a task has failed, and it is too early for its next attempt.
func (ts *Tasks) Pausing(j TaskKind) bool {
	last := ts.outcome(j)
	return last.pause > 0 && ts.engine.Config.Now() < last.at+last.pause
}

// Attempt runs work and reports its outcome, unless the task is pausing. While the broker closes, an error is no
// failure.
func (ts *Tasks) Attempt(j TaskKind, work func() error) error {
	if ts.Pausing(j) {
		return nil
	}
	err := work()
	if err != nil && ts.Stopping() {
		err = ErrStopped
	}
	ts.Report(j, err)
	return err
}
