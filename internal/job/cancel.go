package job

import (
	"cmp"
	"context"
	"slices"

	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Cancel ends a job for the group of a scope, or for all if that names none (J6). It returns the job as each of those
// groups has it afterwards. A job that has ended stays as it is.
//
// Within a commit batch, ErrMustWait may follow the change. The repeat is then like that of a client whose response was
// lost.
func (svc *Service) Cancel(ctx context.Context, scope Scope, ref Ref) ([]Job, error) {
	err := engine.CheckNames(scope.Queue, "", scope.Group)
	if err != nil {
		return nil, err
	}
	r := svc.newReader(ctx, scope)
	defer r.release()
	for more := true; more; {
		err = r.planJob(&ref, func() (err error) {
			more, err = r.cancel(&ref)
			return err
		})
		if err != nil {
			return nil, cmp.Or(svc.confirm(ctx), err)
		}
	}
	return r.afterChange(&ref)
}

// afterChange returns a job for each group of the scope, once the change that the request has made is durable.
func (r *reader) afterChange(ref *Ref) ([]Job, error) {
	var all []status
	err := r.plan(func() error {
		all = r.findForAll(ref)
		if len(all) == 0 { // its queue has been deleted meanwhile
			return r.notFound(ref)
		}
		return nil
	})
	var page valuePage
	for i := range all {
		err = cmp.Or(err, page.add(r, &all[i]))
	}
	return page.jobs, cmp.Or(r.svc.engine.AwaitAll(r.ctx), err)
}

// findForAll returns the statuses of those groups of the scope that know a job.
func (r *reader) findForAll(ref *Ref) (all []status) {
	for _, g := range r.groups() {
		if v := r.find(g, ref); v.State != "" {
			all = append(all, v)
		}
	}
	return all
}

// cancel commits the cancellation, unless the reader must load first. more means that the job may have further timers.
func (r *reader) cancel(ref *Ref) (more bool, err error) {
	all := r.findForAll(ref)
	wanted := outcome.Job{Home: state.JobHome(cmp.Or(ref.Partition, state.DefaultPartition)), ID: ref.ID}
	timers := r.timersOf(wanted)
	for i := range all {
		if v := &all[i]; v.timer == nil && !v.State.Final() { // these may need the disk
			r.HasExpired(v.subject.At)
			r.Replays(v.group, r.First(v.group, v.subject.Job))
		}
	}
	switch {
	case !r.Ready:
		return false, nil
	case len(all) == 0:
		return false, r.notFound(ref)
	}
	if err := r.checkCancel(all, timers); err != nil {
		return false, err
	}
	if r.queue == nil { // it has only timers so far, and an outcome needs its queue
		r.svc.producer.EnsurePartition(r.scope.Tenant, &produce.PushItem{Queue: r.scope.Queue, Partition: wanted.Home})
		return true, nil
	}
	rec := r.svc.engine.Begin()
	r.cancelMessages(rec, all)
	r.cancelTimers(rec, all, timers)
	isRunning := slices.ContainsFunc(all, func(v status) bool { return v.State == Running }) // then its ack counts
	if !rec.Empty() && !isRunning {
		traffic.CountOutcome(r.queue, traffic.Cancelled, 1)
	}
	r.svc.engine.CommitWithTime(rec)
	return r.scope.Group == "" && len(timers) == outcome.MaxTimers, nil
}

func (r *reader) checkCancel(all []status, timers []state.ScheduledJob) error {
	for i := range timers {
		if err := outcome.CheckOnce(&timers[i]); err != nil {
			return err
		}
		if key := timerCancelKey(all[0].group, &timers[i]); r.scope.Group != "" && !key.Fits() {
			return conflict("the key of the job's timer is too long to cancel it for one group; cancel it for all")
		}
	}
	for i := range all {
		isEndedByTimer := all[i].timer != nil && r.scope.Group == ""
		if all[i].group.Conflation && !all[i].State.Final() && !isEndedByTimer {
			return conflict("group %q conflates messages, so that cancelling one would cancel those before it",
				all[i].Group)
		}
	}
	return r.svc.engine.Memory.CheckReserve(r.scope.Queue)
}

// cancelMessages adds an annotation for each message of the statuses, and takes it out of the line of its group.
func (r *reader) cancelMessages(rec *state.Record, all []status) {
	noted := map[state.AnnotationKey]bool{}
	annotate := func(job outcome.Job, group string) state.JobAnnotation {
		key := state.AnnotationKey{Kind: state.Cancellation, Queue: r.queue.ID, At: job.At, Group: group}
		annotation, exists := r.State.JobAnnotation(key)
		exists = exists && annotation.Value == "" // a replacement does not ask a worker to stop
		if !exists {
			annotation = state.JobAnnotation{AnnotationKey: key, Time: rec.Timestamp, TxnID: string(job.ID)}
		}
		if !exists && !noted[key] {
			noted[key] = true
			rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
		}
		return annotation
	}
	for i := range all {
		v := &all[i]
		if v.timer != nil || v.State.Final() {
			continue
		}
		group := r.scope.Group
		if r.HasExpired(v.subject.At) { // that is final for every group that is not running it
			group = v.Group
		}
		p, annotation := r.State.Partitions.Get(v.subject.At.Partition), annotate(v.subject.Job, group)
		if v.State == Waiting || v.State == Retrying {
			r.takeOut(rec, v.group, p, &annotation)
		}
		// A removed job runs on under its lease, but is recorded as skipped.
		if off := annotation.At.Offset; off < p.Start && !v.CancelRequested {
			job := p.Cursors.Find(v.group.ID).Standing(off, false, &p.Queue.Options)
			outcome.For(r.svc.engine, rec, v.group).Add(outcome.CancelledBy(&annotation, p, &job))
		}
		for _, job := range r.Replays(v.group, r.First(v.group, v.subject.Job)) {
			if job.At != v.subject.At && retains(r.State.Partitions.Peek(job.At.Partition), job.At.Offset) {
				annotate(job, r.scope.Group) // or a seek or a new group would run the job from there
			}
		}
	}
}

// takeOut makes a message done that no lease holds, so that it neither counts as backlog nor holds others back. Where
// that would cost too much, it leaves the message to a claim.
func (r *reader) takeOut(rec *state.Record, g *state.Group, p *state.Partition, annotation *state.JobAnnotation) {
	pos, _ := delivery.PositionOf(r.Lookup, g, p) // statusOf has loaded it
	cur, off := cmp.Or(pos.Cursor, &state.Cursor{Group: g.ID, Committed: pos.Committed}), annotation.At.Offset
	w, end := outcome.For(r.svc.engine, rec, g), outcome.CancelledBy(annotation, p, new(pos.Standing(p, off)))
	switch isOpen := off < pos.Untouched(); {
	case !g.Popped:
		return
	case cur.Parallel(p):
		mayOvertake := p.HoldsJobs() && !r.svc.delivery.ShortOfMemory()
		if !isOpen && !mayOvertake {
			return
		}
		outcome.PassOne(w, p, cur, off, outcome.Cancelled, end)
	case off == pos.Next && !cur.Leased(r.Now):
		outcome.PassOne(w, p, cur.Within(p.Start), off, outcome.Cancelled, end)
	case len(cur.Marks().DoneFrom(0)) < state.MaxDoneRanges/4: // filters and acks out of order need the others
		next := cur.Clone()
		next.Inflight.Marks = next.Marks().WithDone(off)
		next.Normalize()
		outcome.Finish(r.svc.engine, rec, &outcome.Step{
			Group: g, Partition: p, Before: cur, Cursor: next, Kind: outcome.Cancelled, Own: []outcome.Entry{end},
		})
	}
}

// cancelTimers removes the timers of a job. For one group it leaves an annotation, which their firing moves to the
// message.
func (r *reader) cancelTimers(rec *state.Record, all []status, timers []state.ScheduledJob) {
	isShown := slices.ContainsFunc(all, func(v status) bool { return v.timer != nil })
	for i := range timers {
		t := &timers[i]
		switch _, isRun := r.State.RunOfTimer(t.Key); {
		case r.scope.Group != "" && !isRun: // a run is the job of one group anyway
			rec.Add(&state.AnnotationSet{JobAnnotation: state.JobAnnotation{
				AnnotationKey: timerCancelKey(all[0].group, t), Time: rec.Timestamp, ID: t.Message.ID,
				TxnID: string(t.JobID()),
			}})
			r.svc.Watches.TimerChanged(t.Key)
		case isShown && i == 0:
			outcome.For(r.svc.engine, rec, outcome.AllGroups(r.queue)).CancelTimer(t)
		default: // the id has one end
			rec.Add(&state.TimerGone{Key: t.Key})
		}
	}
}
