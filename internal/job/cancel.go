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
	"queend/internal/timer"
)

// Cancel ends a job for the group of a scope, or for all if that names none (J6). It returns the job as each of those
// groups has it afterwards. A job that has ended stays as it is.
func (svc *Service) Cancel(ctx context.Context, scope Scope, ref Ref) ([]Job, error) {
	err := engine.CheckNames(scope.Queue, "", scope.Group)
	if err != nil {
		return nil, err
	}
	r := svc.newReader(ctx, scope)
	defer r.release()
	for more := true; more; {
		err = r.plan(func() (err error) {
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
	var all []verdict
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

// findForAll returns the verdicts of those groups of the scope that know a job.
func (r *reader) findForAll(ref *Ref) (all []verdict) {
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
		r.hasExpired(all[i].subject.At) // which may need the disk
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
	isRunning := slices.ContainsFunc(all, func(v verdict) bool { return v.State == Running }) // then its ack counts
	if !rec.Empty() && !isRunning {
		traffic.CountOutcome(r.queue, traffic.Cancelled, 1)
	}
	r.svc.engine.CommitWithTime(rec)
	return r.scope.Group == "" && len(timers) == timer.MaxPerJob, nil
}

func (r *reader) checkCancel(all []verdict, timers []timer.Job) error {
	for i := range timers {
		if err := checkOnce(&timers[i]); err != nil {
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

// checkOnce refuses to change one firing of a recurring timer.
func checkOnce(t *timer.Job) error {
	if t.Message.Cron == "" {
		return nil
	}
	return conflict("the job is the next one of the recurring timer %.200q; cancel or fire that timer instead", t.Name)
}

// cancelMessages adds an annotation for each message of the verdicts, and takes it out of the line of its group.
func (r *reader) cancelMessages(rec *state.Record, all []verdict) {
	noted := map[state.AnnotationKey]bool{}
	for i := range all {
		v := &all[i]
		if v.timer != nil || v.State.Final() {
			continue
		}
		p, off := r.State.Partitions.Get(v.subject.At.Partition), v.subject.At.Offset
		key := state.AnnotationKey{Kind: state.Cancellation, Queue: r.queue.ID, At: v.subject.At, Group: r.scope.Group}
		if r.hasExpired(v.subject.At) { // that is final for every group that is not running it
			key.Group = v.Group
		}
		annotation, exists := r.State.JobAnnotation(key)
		if !exists {
			annotation = state.JobAnnotation{AnnotationKey: key, Time: rec.Timestamp, TxnID: string(v.subject.ID)}
		}
		if !exists && !noted[key] {
			noted[key] = true
			rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
		}
		if v.State == Waiting || v.State == Retrying {
			r.takeOut(rec, v.group, p, &annotation)
		}
		r.svc.Watches.Changed(p, v.Group, off, off+1)
	}
	if r.scope.Group == "" && len(noted) > 0 {
		r.svc.Watches.GroupsChanged(r.queue) // some may wait for a group that is not registered
	}
}

func (r *reader) hasExpired(at state.Address) bool {
	p := r.State.Partitions.Peek(at.Partition)
	if !retains(p, at.Offset) || !p.ExpiresFrom(at.Offset) {
		return false
	}
	m, found := r.message(p, at.Offset)
	return found && state.Expiry(&m) <= r.Now
}

// takeOut makes a message done that no lease holds, so that it neither counts as backlog nor holds others back. Where
// that would cost too much, it leaves the message to a claim.
func (r *reader) takeOut(rec *state.Record, g *state.Group, p *state.Partition, annotation *state.JobAnnotation) {
	pos, _ := delivery.PositionOf(r.Lookup, g, p) // judge has loaded it
	cur, off := cmp.Or(pos.Cursor, &state.Cursor{Group: g.ID, Committed: pos.Committed}), annotation.At.Offset
	switch isOpen := off < pos.Untouched(); {
	case !g.Popped:
		return
	case cur.Parallel(p):
		mayOvertake := p.HoldsJobs() && !r.svc.delivery.ShortOfMemory()
		if !isOpen && !mayOvertake {
			return
		}
		state.PassOne(rec, p, g, cur, off)
	case off == pos.Next && !cur.Leased(r.Now):
		state.PassOne(rec, p, g, cur.Within(p.Start), off)
	case len(cur.Marks().DoneFrom(0)) < state.MaxDoneRanges/4: // filters and acks out of order need the others
		next := cur.Clone()
		next.Inflight.Marks = next.Marks().WithDone(off)
		next.Normalize()
		rec.AddCursor(p.ID, next)
	default:
		return
	}
	outcome.For(r.svc.engine, rec, g).Add(outcome.CancelledBy(annotation, p, new(pos.Standing(p, off))))
}

// cancelTimers removes the timers of a job. For one group it leaves an annotation, which their firing moves to the
// message.
func (r *reader) cancelTimers(rec *state.Record, all []verdict, timers []timer.Job) {
	for i := range timers {
		t := &timers[i]
		if r.scope.Group == "" {
			rec.Add(&state.TimerGone{Key: t.Key})
			continue
		}
		annotation := state.JobAnnotation{
			AnnotationKey: timerCancelKey(all[0].group, t), Time: rec.Timestamp, ID: t.Message.ID,
		}
		annotation.TxnID = string(t.JobID())
		rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
		r.svc.Watches.TimerChanged(t.Key)
	}
	onlyScheduled := !slices.ContainsFunc(all, func(v verdict) bool { return v.timer == nil })
	if r.scope.Group == "" && onlyScheduled {
		job := outcome.Job{Home: all[0].Partition, ID: all[0].ID, At: outcome.Nowhere}
		outcome.For(r.svc.engine, rec, outcome.AllGroups(r.queue)).Add(outcome.Entry{Kind: outcome.Cancelled, Job: job})
	}
}
