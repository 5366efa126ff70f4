package engine

import "context"

// Retry spaces the attempts of a job that fails, with pauses that double from First to Longest.
type Retry struct {
	First, Longest int64

	pause     int64 // 0 after a success
	notBefore int64 // a value of Config.Now
}

// Failing reports whether the last attempt has failed.
func (r *Retry) Failing() bool { return r.pause > 0 }

// Pausing reports whether it is too early for the next attempt. now is a value of Config.Now.
func (r *Retry) Pausing(now int64) bool { return now < r.notBefore }

// ReportAttempt is Report for a job with a Retry, and returns the outcome. Once ctx has ended, an error is no failure.
func (e *Engine) ReportAttempt(ctx context.Context, job Job, r *Retry, err error) error {
	if err != nil && ctx.Err() != nil {
		err = ErrStopped
	}
	e.Report(job, err)
	if r.pause = min(max(2*r.pause, r.First), r.Longest); err == nil {
		r.pause = 0
	}
	r.notBefore = e.Config.Now() + r.pause
	return err
}
