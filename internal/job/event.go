package job

import (
	"cmp"
	"context"

	"queend/internal/job/journal"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// Event is what a sender tells a job (WF6).
type Event struct {
	Name  string
	ID    string // a worker ignores an event that repeats one
	Value []byte // JSON, or nil
}

// Send stores an event in the journal of a job, wakes that if it waits for one, and returns the number of the event.
func (svc *Service) Send(ctx context.Context, scope Scope, ref Ref, event Event) (number int64, err error) {
	entry := journal.Entry{Kind: journal.Event, Name: event.Name, ID: event.ID, Value: string(event.Value)}
	if entry.Name == "" {
		return 0, badRequest("name is required")
	}
	if err := entry.Check(); err != nil {
		return 0, err
	}
	release, err := svc.engine.Admission.Admit(ctx, entry.Size())
	if err != nil {
		return 0, err
	}
	defer release()
	r := svc.newReader(ctx, scope)
	defer r.release()
	err = r.planJob(&ref, func() error {
		v, err := r.lookUpOwned(&ref)
		if err != nil || !r.Ready {
			return err
		}
		run, earlier, err := r.runForEvent(&v)
		if err != nil || !r.Ready {
			return err
		}
		number = run.Events + 1
		return r.commitEvent(&v, &run, earlier, entry)
	})
	return number, cmp.Or(svc.engine.AwaitAll(ctx), err)
}

// runForEvent returns the run of a job that can take an event, or a new one with its earlierMessages.
func (r *reader) runForEvent(v *status) (run state.Run, earlier []state.Address, err error) {
	if v.State.Final() && v.DeadLetter.IsZero() {
		return run, nil, conflict("the job is %s, so it takes no event", v.State)
	}
	if run, found := r.runOf(v); found {
		return run, nil, nil
	}
	if _, isPool := state.JobPool(v.Current.Partition); !isPool && r.queue != nil && r.queue.Options.Parallel {
		return run, nil, errOrdered
	}
	if v.timer == nil && v.subject.At != outcome.Nowhere {
		run, err = r.newRun(r.queue, v.subject.Job)
		if err == nil {
			earlier = r.earlierMessages(v.group, v.subject.Job)
		}
		return run, earlier, err
	}
	if v.timer == nil || !v.timer.IsPushed() {
		return run, nil, conflict("the job is that of a timer with a key, and takes no event until that has fired")
	}
	run, err = r.newRun(r.queue, outcome.Job{Home: v.Ref.Partition, ID: v.ID})
	run.ID, run.Scheduled = v.timer.Message.ID, true
	return run, nil, err
}

func (r *reader) commitEvent(v *status, run *state.Run, earlier []state.Address, entry journal.Entry) error {
	if err := journal.CheckRoom(&run.Journal, &entry); err != nil {
		return err
	}
	rec := r.svc.engine.Begin()
	run.Events++
	entry.At, entry.Number = rec.Timestamp, run.Events
	if err := r.appendTo(rec, run, &run.Journal, false, entry); err != nil {
		return err
	}
	rec.Add(&state.RunSet{Run: *run})
	outcome.Supersede(r.State, rec, earlier...)
	if v.State.Final() { // the run may begin on a dead letter
		outcome.Release(r.svc.engine, rec, run.At)
	}
	if run.IsAwaited() {
		r.wake(rec, run)
	}
	r.svc.engine.Commit(rec)
	return nil
}

// lookUpOwned is lookUp for a request about steps. If the queue has got further groups, it need not name the one that
// the run belongs to.
func (r *reader) lookUpOwned(ref *Ref) (status, error) {
	groups := r.groups()
	for i := 0; i < len(groups) && len(groups) > 1 && r.Ready; i++ {
		v := r.find(groups[i], ref)
		if run, found := r.runOf(&v); found && run.Group == groups[i].ID && v.State != "" {
			return v, nil
		}
	}
	return r.lookUp(ref)
}
