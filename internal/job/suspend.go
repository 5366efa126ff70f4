package job

import (
	"cmp"
	"context"
	"math"
	"slices"

	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/job/journal"
	"queend/internal/job/outcome"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/segment"
)

// A job that stayed an open message while it sleeps would take memory in its cursor, and hold back the retention of all
// later ones. A suspension therefore ends the message, and the job goes on as a timer.

// Suspension says when a job wakes (WF5).
type Suspension struct {
	Until         int64  // a wall time, or 0
	Events        *int64 // when it has had more than these
	ChildrenEnded *int64 // when as many have ended
}

// suspensionBytes is what a suspension asks of the write budget, before the size of its payload is known.
const suspensionBytes = 1 << 10

// Suspend ends the delivery of a running job, and returns its new state. The job is named as for its progress.
func (svc *Service) Suspend(ctx context.Context, held Report, s Suspension) (now State, err error) {
	for _, count := range [...]*int64{s.Events, s.ChildrenEnded} {
		if n := *cmp.Or(count, new(int64)); n < 0 || n == math.MaxInt64 {
			return "", badRequest("events and childrenEnded must be counts, not %d", n)
		}
	}
	release, err := svc.engine.Admission.AdmitDraining(ctx, suspensionBytes)
	if err != nil {
		return "", err
	}
	defer release()
	_, err = svc.changeHeld(ctx, &held, func(r *reader, job *heldJob) error {
		run, err := r.heldRun(job)
		if err != nil {
			return err
		}
		now, err = r.suspend(job, &run, &s, nil)
		return err
	})
	return now, err
}

// Restart gives a running job a new payload and an empty journal, and suspends it for no time (WF8).
func (svc *Service) Restart(ctx context.Context, held Report, payload []byte) (now State, err error) {
	if timer.TooDeep(payload) {
		return "", badRequest("payload has more than %d levels", timer.MaxDepth)
	}
	release, err := svc.engine.Admission.AdmitDraining(ctx, suspensionBytes+int64(len(payload)))
	if err != nil {
		return "", err
	}
	defer release()
	r := svc.newReader(ctx, held.Scope)
	defer r.release()
	var job *heldJob
	err = r.rewrite(&rewriting{
		find: func() (run state.Run, err error) {
			job, err = r.held(&held)
			if job == nil {
				return run, err
			}
			return r.heldRun(job)
		},
		edit: func(entries []journal.Entry) ([]journal.Entry, error) { return journal.Untaken(entries), nil },
		commit: func(run *state.Run) (err error) {
			run.Generation++
			now, err = r.suspend(job, run, &Suspension{Until: 1}, payload)
			return err
		},
	})
	return now, cmp.Or(svc.engine.AwaitAll(ctx), err)
}

// DeferSuspensions makes the jobs of some partitions stay messages until release is called, so that an erasure need not
// chase them between timers and messages. Their workers repeat the request. Any copy of a journal that is under way
// begins again. It has one caller at a time.
func (svc *Service) DeferSuspensions(in func(*state.Partition) bool) (release func()) {
	svc.engine.Locked(func() { svc.mayNotSuspend, svc.removals = in, svc.removals+1 })
	return func() { svc.engine.Locked(func() { svc.mayNotSuspend = nil }) }
}

// suspend commits a suspension, unless the reader must load first. payload is nil unless the job gets a new one.
func (r *reader) suspend(held *heldJob, run *state.Run, s *Suspension, payload []byte) (State, error) {
	m, found := r.message(held.Partition, held.offset)
	body := bodyOf(&m, run.Home)
	timers := r.Scheduled(r.queueKey(), run.Home, body.TxnID)
	isReplaced := slices.ContainsFunc(timers, func(t state.ScheduledJob) bool { return t.Message.Follows })
	switch {
	case !r.Ready:
		return "", nil
	case isReplaced || r.State.IsCancelled(held.Partition, held.Group, held.offset):
		r.cancelHeld(held, isReplaced)
		return Cancelled, nil
	case !found:
		return "", badRequest("the job cannot be suspended, because its message has been removed")
	case r.svc.mayNotSuspend != nil && r.svc.mayNotSuspend(held.Partition):
		return "", engine.Refuse(engine.CodeRetry, "the job cannot be suspended while its partition is being erased")
	}
	if err := cmp.Or(r.setPayload(&body, payload), r.svc.engine.Memory.CheckReserve(run.Queue)); err != nil {
		return "", err
	}
	e := r.svc.engine
	rec := e.Begin()
	run.Scheduled, run.TxnID = true, string(body.TxnID)
	wait := r.waitFor(run, s, rec.Timestamp)
	if s.Until != 0 && r.hasClockSteppedDuring(held) {
		wait = 0 // the worker may have read that time before the step, so it must read its journal again
	}
	rec.Add(&state.RunSet{Run: *run})
	r.addWakeTimer(rec, run, &body, wait)
	r.endHeld(rec, held, outcome.Suspended)
	outcome.Supersede(r.State, rec, append(held.earlier, held.job().At)...)
	e.Commit(rec)
	return Suspended, nil
}

// hasClockSteppedDuring reports whether the system clock was set after a job was claimed.
func (r *reader) hasClockSteppedDuring(held *heldJob) bool {
	p, steps := held.Partition, r.State.Clock.Steps()
	job := p.Cursors.Find(held.Group.ID).Standing(held.offset, true, &p.Queue.Options)
	return len(steps) > 0 && steps[len(steps)-1].At >= job.Claimed
}

// addWakeTimer adds the timer of a suspended job.
func (r *reader) addWakeTimer(rec *state.Record, run *state.Run, body *state.TimerBody, wait int64) {
	t := r.svc.producer.TimerFor(produce.Delay{Micros: wait}, rec.Timestamp)
	t.Key, t.Wakes, body.ID = run.TimerKey(), true, r.svc.engine.MintID(rec.Timestamp)
	engine.AddTimer(r.svc.engine, rec, t, body)
}

// bodyOf returns the body of the timer that pushes a job again, under the id with which it was first pushed.
func bodyOf(m *segment.Message, home string) state.TimerBody {
	body := state.TimerBody{Message: *m, Partition: home}
	own, origin := header.SplitOrigin(m.Headers)
	if origin.TxnID != nil {
		body.TxnID = origin.TxnID
	}
	body.Headers, body.TTLSeconds = header.AddOrigin(own, header.Origin{ID: cmp.Or(origin.ID, m.ID)}), 0
	return body
}

// setPayload replaces the payload of a body unless that is nil, and checks its size.
func (r *reader) setPayload(body *state.TimerBody, payload []byte) error {
	size := len(body.Payload)
	if payload != nil {
		var refusal string
		body.Payload, body.Encrypted, refusal = r.svc.producer.Protect(r.queue.Options.EncryptionEnabled, payload, nil)
		if refusal != "" {
			return badRequest("%s", refusal)
		}
		size = len(payload)
	} else if body.Encrypted {
		size = encryption.PlainSize(body.Payload)
	}
	if err := r.svc.producer.CheckPayloadOf("a job that is suspended", size, body.Headers); err != nil {
		return engine.Refuse(engine.CodePayloadTooLarge, err.Error()) // not in the form of the routes of timers
	}
	return nil
}

// waitFor notes in a run what it waits for, and returns for how long at most.
func (r *reader) waitFor(run *state.Run, s *Suspension, now int64) int64 {
	if s.Events != nil {
		run.WakeEvents = *s.Events + 1
	}
	if s.ChildrenEnded != nil {
		run.WakeEnded = *s.ChildrenEnded
	}
	waitsForNone := s.ChildrenEnded != nil && run.WakeEnded == 0
	if waitsForNone || run.IsAwaited() {
		return 0
	}
	wait := r.svc.engine.Config.TimersHorizonSeconds * state.Second
	if s.Until != 0 {
		wait = min(wait, r.svc.producer.Remaining(produce.Delay{Micros: s.Until, Absolute: true}, now))
	}
	return max(wait, 0)
}

// endHeld adds the end of a message that a worker holds.
func (r *reader) endHeld(rec *state.Record, held *heldJob, kind outcome.Kind, own ...outcome.Entry) {
	p, g := held.Partition, held.Group
	cur := p.Cursors.Find(g.ID)
	step := outcome.Step{Group: g, Partition: p, Before: cur, Jobs: state.EditJobs(p, g, cur), Kind: kind, Own: own}
	step.Jobs.Finish(held.offset, held.offset+1)
	outcome.Finish(r.svc.engine, rec, &step)
}

// cancelHeld commits the end of a job that is cancelled, or that a newer version waits for.
func (r *reader) cancelHeld(held *heldJob, isReplaced bool) {
	rec, job := r.svc.engine.Begin(), held.Partition.Cursors.Find(held.Group.ID).Job(held.offset)
	cancel := state.JobAnnotation{TxnID: string(held.txn)}
	cancel.At.Offset = held.offset
	if isReplaced {
		cancel.Value = outcome.Replaced
	}
	r.endHeld(rec, held, outcome.Cancelled, outcome.CancelledBy(&cancel, held.Partition, &job))
	traffic.CountOutcome(r.queue, traffic.Cancelled, 1)
	r.svc.engine.Commit(rec)
}

// hurry commits the end of the sleeps and timeouts of a suspended job, and wakes it (WF8).
func (r *reader) hurry(v *status) error {
	run, found := r.runOf(v)
	if err := engine.MayWait(r.ctx); err != nil || !found { // the firing that follows may have to
		return err
	}
	rec := r.svc.engine.Begin()
	run.Hurried = rec.Timestamp
	rec.Add(&state.RunSet{Run: run})
	r.wake(rec, &run)
	r.svc.engine.Commit(rec)
	return nil
}
