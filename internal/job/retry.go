package job

import (
	"cmp"
	"context"
	"errors"

	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
)

// Retry makes a scheduled or retrying job due now, and replays one that is a dead letter to its own group (J7).
// It wakes one that is suspended (WF8). producer is the subject of the caller's token.
//
// Within a commit batch, ErrMustWait means that nothing has changed, and an *Unread that the job has been retried.
func (svc *Service) Retry(ctx context.Context, scope Scope, ref Ref, producer *string) (Job, error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	var v status
	err := r.planJob(&ref, func() (err error) {
		v, err = r.lookUp(&ref)
		if err == nil && r.Ready && v.State == Retrying {
			r.endDelay(&v)
		}
		if err == nil && r.Ready && v.State == Suspended {
			err = r.hurry(&v)
		}
		return err
	})
	return r.finishRetry(&ref, &v, producer, nil, err)
}

// finishRetry revives a job unless the plan before has ended with an error, and returns it. edit is the EditRun of a
// dead letter's replay.
func (r *reader) finishRetry(
	ref *Ref, v *status, producer *string, edit func(*state.Run) error, err error,
) (Job, error) {
	if err == nil {
		err = r.revive(v, producer, edit)
	}
	if err != nil {
		return Job{}, cmp.Or(r.svc.engine.AwaitAll(r.ctx), err)
	}
	r.scope.Group = v.Group
	retried, err := r.afterRetry(ref)
	if errors.Is(err, engine.ErrMustWait) {
		return Job{}, &Unread{r.svc, r.scope, *ref}
	}
	return retried, err
}

func (r *reader) afterRetry(ref *Ref) (Job, error) {
	jobs, err := r.afterChange(ref)
	if err != nil {
		return Job{}, err
	}
	return jobs[0], nil
}

// Unread is a job that was retried within a commit batch, and whose new state cannot be read without waiting.
type Unread struct {
	svc   *Service
	scope Scope
	ref   Ref
}

func (*Unread) Error() string { return "the job has been retried, but reading it must wait" }

// Read returns the result of the retry. It must run outside the batch.
func (u *Unread) Read(ctx context.Context) (Job, error) {
	r := u.svc.newReader(ctx, u.scope)
	defer r.release()
	return r.afterRetry(&u.ref)
}

// endDelay commits the end of the retry delay of a job, or of its ordered partition.
func (r *reader) endDelay(v *status) {
	p, off, rec := r.State.Partitions.Get(v.subject.At.Partition), v.subject.At.Offset, r.svc.engine.Begin()
	cur := p.Cursors.Find(v.group.ID)
	if job := cur.Job(off); cur.Jobs() != nil && job.Until > r.Now {
		job.Until = r.Now
		edit := state.EditJobs(p, v.group, cur)
		edit.Set(off, job)
		edit.AddTo(rec)
	}
	state.EndDelay(rec, p, cur)
	r.svc.engine.Commit(rec)
}

// revive does the part of Retry that other services plan. Each checks again that its timer or dead letter exists.
func (r *reader) revive(v *status, producer *string, edit func(*state.Run) error) error {
	switch {
	case v.State == Retrying:
		return nil
	case v.timer != nil && !v.State.Final():
		if err := outcome.CheckOnce(v.timer); err != nil {
			return err
		}
		_, err := r.svc.timers.FireNow(r.ctx, r.scope.Tenant, r.scope.Queue, v.timer.Name)
		return ignoreGone(err)
	case !v.DeadLetter.IsZero():
		to := deadletter.ReplayTarget{OnlyGroup: v.letterGroup == v.Group && v.group.ID != 0, EditRun: edit}
		replayed, err := r.svc.deadLetters.ReplayByID(r.ctx, r.scope.Tenant, v.DeadLetter, to, producer)
		if err == nil && replayed.Duplicate {
			return conflict("another job has the id %.200q; retry this one when that has ended", replayed.Push.TxnID)
		}
		return ignoreGone(err)
	case v.State == Failed:
		return conflict("the job has failed, but has no dead letter to replay")
	}
	return conflict("the job is %s; only one that is scheduled, retrying, suspended or a dead letter can be retried",
		v.State)
}

// ignoreGone drops the refusal that follows if another request was first. The response shows what that has done.
func ignoreGone(err error) error {
	if refusal, is := errors.AsType[*engine.Refusal](err); is && refusal.Code == engine.CodeNotFound {
		return nil
	}
	return err
}
