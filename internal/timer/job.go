package timer

import (
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// A timer is a scheduled job (J1).

// recordsEnds reports whether a queue, which need not exist, records the cancels of its timers. Others keep nothing
// of past timers (T11). The caller holds the lock.
func (svc *Service) recordsEnds(queue state.QueueKey) bool {
	q := svc.state.Names[queue]
	return q != nil && q.Options.Parallel
}

// cancel adds the removal of a timer that has not fired.
func (svc *Service) cancel(rec *state.Record, t *stored) {
	if t.err != nil || !svc.recordsEnds(t.Queue()) {
		rec.Add(&state.TimerGone{Key: t.Key})
		return
	}
	all := outcome.AllGroups(svc.state.Names[t.Queue()])
	outcome.For(svc.engine, rec, all).CancelTimer(&state.ScheduledJob{Timer: t.Timer, Message: t.body})
}

// hasTwins reports whether a timer of a step follows another of the same step. Their priorities may differ, so that a
// push plan would not notice.
func hasTwins(step []*firing) bool {
	if !slices.ContainsFunc(step, func(f *firing) bool { return f.body.Follows }) {
		return false
	}
	jobs := map[[2]string]bool{}
	for _, f := range step {
		jobs[[2]string{state.JobHome(f.item.Partition), string(f.item.TxnID)}] = true
	}
	return len(jobs) < len(step)
}

// add adds the message of a timer to a plan. A delayed push to a job queue was compared with the other jobs when it was
// accepted, so it follows one that has taken its id since, instead of being dropped as a duplicate (J11).
func (svc *Service) add(p *produce.PushPlan, f *firing) (out produce.PushResult, isRepeat, ready bool) {
	got, ready := p.Add(&f.item)
	if ready && got.Status == produce.PushDuplicate && !got.Repeat && svc.wasAccepted(f) {
		produce.MarkFired(&f.item, true)
		got, ready = p.Add(&f.item)
	}
	return got.PushResult, got.Repeat, ready
}

func (svc *Service) wasAccepted(f *firing) bool {
	q, since := svc.state.Names[f.Queue()], svc.state.EndsSince
	isPushed := new(state.ScheduledJob{Timer: f.Timer, Message: f.body}).IsPushed()
	return isPushed && q != nil && q.Options.HasUniqueJobs() && since != 0 && f.Created >= max(since, q.Created)
}

// A timer that follows another job looks again after an eighth of the time that it has waited, within these bounds.
const (
	minFollowDelay = 20 * state.Millisecond
	maxFollowDelay = 10 * state.Second
)

// postpone adds the event that makes a timer wait for the job that it follows (J11).
func (svc *Service) postpone(rec *state.Record, t state.Timer) {
	now := rec.Timestamp
	if t.Named {
		now += svc.state.Clock.Offset()
	}
	waited := min(now-t.Due, rec.Timestamp-t.Created)
	t.RetryAt = now + min(max(waited/8, minFollowDelay), maxFollowDelay)
	rec.Add(&state.TimerSet{Timer: t})
}

// carryCancels moves the annotations that cancel a timer for single groups to the message that it pushes (J6).
func (svc *Service) carryCancels(rec *state.Record, f *firing, to func() state.Address) {
	if svc.state.JobAnnotations.Len() == 0 {
		return
	}
	q := svc.state.Queue(f.Tenant, f.Space)
	if q == nil {
		return
	}
	for annotation := range svc.state.AnnotationsFrom(state.AnnotationKey{
		Kind: state.TimerCancellation, Queue: q.ID, Timer: f.Name,
	}) {
		if annotation.Queue != q.ID || annotation.Timer != f.Name {
			return
		}
		rec.Add(&state.AnnotationGone{AnnotationKey: annotation.AnnotationKey})
		if f.body.IsCancelledBy(&annotation) {
			annotation.Kind, annotation.At, annotation.Timer, annotation.ID = state.Cancellation, to(), "", queend.ID{}
			rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
		}
	}
}
