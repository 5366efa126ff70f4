package engine

import "queend/internal/state"

// RetryAfter is the pause after a failure of expensive work on the local disk.
const RetryAfter = 5 * state.Second

// pauses space the attempts of a job that fails, and double from first to longest. The other jobs have none, and
// are tried again in their next round.
var pauses = [jobCount]struct{ first, longest int64 }{
	JobCheckpoint:    {RetryAfter, RetryAfter},
	JobDedupIndex:    {RetryAfter, RetryAfter}, // for all queues; their pushes search the runs meanwhile
	JobErase:         {state.Second, 30 * state.Second},
	JobScrub:         {state.Second, 30 * state.Second},
	JobBackupLog:     {state.Second, 30 * state.Second},
	JobBackupBase:    {5 * state.Second, 5 * state.Minute},
	JobOffload:       {state.Second, state.Minute},
	JobObjectCleanup: {state.Second, state.Minute},
}

// Pausing reports whether a job has failed, and it is too early for its next attempt.
func (e *Engine) Pausing(j Job) bool {
	last := e.Jobs.outcome(j)
	return last.pause > 0 && e.Config.Now() < last.at+last.pause
}

// Attempt runs work and reports its outcome, unless the job is pausing. While the broker closes, an error is no
// failure.
func (e *Engine) Attempt(j Job, work func() error) error {
	if e.Pausing(j) {
		return nil
	}
	err := work()
	if err != nil && e.Stopping() {
		err = ErrStopped
	}
	e.Report(j, err)
	return err
}
