package job

import (
	"cmp"
	"context"
	"errors"
	"math"

	"queend/internal/engine"
	"queend/internal/job/journal"
	"queend/internal/state"
)

// Chunks never change. A journal is therefore edited or moved by writing a copy, to which its run then switches.

// rewriting is one such change. find and commit are steps of a plan.
type rewriting struct {
	find   func() (state.Run, error) // it is asked before every write, so that no copy outlives an erasure
	edit   func([]journal.Entry) ([]journal.Entry, error)
	commit func(*state.Run) error // the run has the copy
	moves  bool                   // see outcome.JournalPartition
}

var errJournalChanged = errors.New("the journal has changed")

// copyBytes is the size after which a record takes no further entry of a copy.
const copyBytes = 1 << 20

// rewrite begins again for as long as the journal changes meanwhile.
func (r *reader) rewrite(x *rewriting) error {
	for r.ctx.Err() == nil {
		if err := r.rewriteOnce(x); !errors.Is(err, errJournalChanged) {
			return err
		}
	}
	return engine.ErrReadDeadline
}

func (r *reader) rewriteOnce(x *rewriting) error {
	var before state.Run
	var removals int
	err := r.plan(func() (err error) {
		removals = r.svc.removals
		before, err = x.find()
		return err
	})
	var entries []journal.Entry
	if err == nil && before.Journal.Length > 0 {
		entries, err = r.readForCopy(&before)
	}
	if err == nil {
		entries, err = x.edit(entries)
	}
	var written state.Journal
	change := func(step func(*state.Run) error) error {
		return r.plan(func() error {
			run, err := x.find()
			switch {
			case err != nil || !r.Ready:
				return err
			case run.Journal != before.Journal || r.svc.removals != removals:
				return errJournalChanged
			}
			return step(&run)
		})
	}
	for len(entries) > 0 && err == nil {
		n := 0
		for size := int64(0); n < len(entries) && size < copyBytes; n++ {
			size += entries[n].Size()
		}
		err = change(func(run *state.Run) error {
			rec := r.svc.engine.Begin()
			if err := r.appendTo(rec, run, &written, x.moves, entries[:n]...); err != nil {
				return err
			}
			r.svc.engine.Commit(rec)
			return nil
		})
		entries = entries[n:]
		if len(entries) > 0 { // so that a large copy does not pile up in the log
			err = cmp.Or(err, r.svc.engine.AwaitAll(r.ctx))
		}
	}
	if err != nil {
		return err
	}
	return change(func(run *state.Run) error {
		run.Journal = written
		return x.commit(run)
	})
}

// readForCopy returns a whole journal without what is being erased, because the scrub may not see the copy.
func (r *reader) readForCopy(run *state.Run) ([]journal.Entry, error) {
	erased, err := r.svc.Erased(engine.TaskOf(r.ctx), run.Tenant)
	if err != nil {
		return nil, err
	}
	entries, _, err := r.readJournal(run, run.Journal.Last, 0, math.MaxInt64)
	journal.Redact(entries, erased)
	return entries, err
}

// RetryFrom is Retry for a job that first forgets a step, and all that its workers have recorded after that (WF8).
func (svc *Service) RetryFrom(ctx context.Context, scope Scope, ref Ref, step string, producer *string) (Job, error) {
	if err := engine.MayWait(ctx); err != nil {
		return Job{}, err
	}
	r := svc.newReader(ctx, scope)
	defer r.release()
	var v status
	var old state.Journal
	var switchJournal func(*state.Run) error
	find := func() (run state.Run, err error) {
		v, err = r.lookUpOwned(&ref)
		mayRetry := v.State == Suspended || v.State == Retrying || !v.DeadLetter.IsZero()
		if err == nil && r.Ready && !mayRetry {
			const text = "the job is %s; only one that is suspended, retrying or a dead letter can go back to a step"
			err = conflict(text, v.State)
		}
		run, _ = r.runOf(&v)
		old = run.Journal
		return run, err
	}
	err := r.planJob(&ref, func() error {
		_, err := find()
		return cmp.Or(err, svc.engine.Disk.Refusal())
	})
	if err == nil {
		err = r.rewrite(&rewriting{
			find: find,
			edit: func(entries []journal.Entry) ([]journal.Entry, error) {
				kept, found := journal.Before(entries, step)
				if !found {
					return nil, badRequest("the journal of the job has no step %.256q", step)
				}
				return kept, nil
			},
			commit: func(run *state.Run) error {
				if !v.DeadLetter.IsZero() { // its replay may be refused, and must then leave the journal as it is
					switchJournal = switchTo(run.Journal, old)
					return nil
				}
				rec := svc.engine.Begin()
				run.Generation++
				rec.Add(&state.RunSet{Run: *run})
				r.wake(rec, run)
				svc.engine.Commit(rec)
				if v.State == Retrying {
					r.endDelay(&v)
				}
				return nil
			},
		})
	}
	return r.finishRetry(&ref, &v, producer, switchJournal, err)
}

// switchTo returns a function that gives a run the edited copy of its old journal.
func switchTo(edited, old state.Journal) func(*state.Run) error {
	return func(run *state.Run) error {
		if run.Journal != old {
			return engine.Refuse(engine.CodeRetry, "the journal of the job has changed meanwhile")
		}
		run.Journal = edited
		run.Generation++
		return nil
	}
}
