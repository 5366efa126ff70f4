package job

import (
	"cmp"
	"context"

	"queend/internal/job/journal"
	"queend/internal/job/outcome"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Step is an entry that a worker records (WF2).
type Step struct {
	journal.Entry
	Sequence int64
	DelayMS  *int64 // of a sleep, or the timeout of a wait

	Children []produce.PushItem
	Producer *string // the subject of the worker's token
}

// MaxDelayMS bounds a sleep or a timeout to about a hundred years.
const MaxDelayMS = 100 * 366 * state.Day / state.Millisecond

// Record adds an entry to the journal of a running job, and reports whether that is cancelled (WF3). The job is named
// as for its progress.
func (svc *Service) Record(ctx context.Context, held Report, step *Step) (cancelled bool, err error) {
	if err := step.check(); err != nil {
		return false, err
	}
	if step.Kind == journal.Children {
		return svc.recordChildren(ctx, &held, step)
	}
	release, err := svc.engine.Admission.AdmitDraining(ctx, step.Size())
	if err != nil {
		return false, err
	}
	defer release()
	return svc.changeHeld(ctx, &held, func(r *reader, job *heldJob) error {
		run, isNew, err := r.runForStep(job, step)
		if err != nil || !isNew {
			return err
		}
		return r.commitStep(svc.engine.Begin(), job, &run, step)
	})
}

func (s *Step) check() error {
	switch delay := *cmp.Or(s.DelayMS, new(int64)); {
	case s.Name == "":
		return badRequest("name is required")
	case s.Sequence < 1:
		return badRequest("sequence must be at least 1")
	case delay < 0 || delay > MaxDelayMS:
		return badRequest("delayMs must be between 0 and %d", MaxDelayMS)
	}
	return s.Check()
}

// runForStep returns the run of a held job if that can take a step. isNew is false if it has the step already.
func (r *reader) runForStep(job *heldJob, step *Step) (run state.Run, isNew bool, err error) {
	run, err = r.heldRun(job)
	switch {
	case err != nil || !r.Ready || step.Sequence <= run.Written:
		return run, false, err
	case step.Sequence > run.Written+1:
		return run, false, badRequest("sequence is %d, but the next of the journal is %d", step.Sequence, run.Written+1)
	case step.Kind == journal.Received && step.Number > run.Events:
		return run, false, badRequest("number is %d, but the job has had only %d events", step.Number, run.Events)
	}
	return run, true, journal.CheckRoom(&run.Journal, &step.Entry)
}

// commitStep completes a record with the entry of a step.
func (r *reader) commitStep(rec *state.Record, held *heldJob, run *state.Run, step *Step) error {
	entry := step.Entry
	entry.At = rec.Timestamp
	switch isSkipped := step.Kind == journal.Sleep && r.svc.engine.Config.SkipSleeps; {
	case step.DelayMS == nil:
	case isSkipped || *step.DelayMS == 0:
		entry.Until = entry.At
	default: // clients compare whole milliseconds, and must not end it early
		entry.Until = entry.At + (*step.DelayMS+1)*state.Millisecond - 1
	}
	if err := r.appendTo(rec, run, &run.Journal, false, entry); err != nil {
		return err
	}
	run.Written++
	rec.Add(&state.RunSet{Run: *run})
	outcome.Supersede(r.State, rec, held.earlier...)
	r.svc.engine.Commit(rec)
	return nil
}
