package consume

import (
	"cmp"
	"errors"

	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// popWait is the part of a pop that knows how long it may take: its deadline, whether the client is still there, and
// its place in a wait list. It also lets the pop wait for a full batch (popfill.go). Times are in microseconds.
type popWait struct {
	pop *popPlan
	svc *Service
	req *PopRequest

	worker *delivery.Worker // who is asking, for the diagnosis
	waiter *delivery.Waiter // nil unless the request waits
	onWake func()           // set only for a Poll

	hangup  <-chan struct{} // closed when the client hangs up; nil until watched
	unwatch func()

	startedAt    int64 // when the pop began; minPopWaitTime counts from then
	deadline     int64 // when it stops waiting for messages
	fillEnd      int64 // when it stops waiting for a full batch
	passingSince int64 // when it began to pass unmatched messages, or to wait for a pop that does; 0 after parking

	slept   bool // it has waited for messages, so it does not also wait for a full batch (R52)
	filling bool // it has begun to wait for a full batch
	yielded bool // it has waited for another pop's read, for memory or for a thaw
}

// start sets the pop's deadline and waiter.
func (w *popWait) start() {
	now := w.svc.engine.Now()
	w.startedAt = now
	w.pop.result.Group = w.req.Group
	w.deadline = now
	if !w.req.Wait {
		return
	}
	timeout := w.req.TimeoutMS
	if timeout <= 0 {
		timeout = w.svc.engine.Config.DefaultTimeoutMS
	}
	timeout = min(timeout, state.MaxPopTimeoutMS)
	if timeout > 2*w.svc.engine.Config.ReplyMarginMS && w.req.Receive == nil {
		timeout -= w.svc.engine.Config.ReplyMarginMS
	}
	w.deadline = now + timeout*state.Millisecond
	if w.onWake != nil {
		w.waiter = w.svc.delivery.AddWaiter(w.deadline)
		w.waiter.OnWake = w.onWake
		return
	}
	w.waiter = w.svc.delivery.NewWaiter(w.deadline)
}

// end removes the waiter, which passes on an unused wake-up.
func (w *popWait) end() {
	if w.filling {
		w.svc.traffic.Meters.FillMicros.Add(uint64(min(w.svc.engine.Now(), w.fillEnd) - w.startedAt))
	}
	if w.waiter != nil {
		w.svc.delivery.RemoveWaiter(w.waiter)
	}
}

// mayWaitUntil reports whether the pop may still park, if it has to be answered at a time.
func (w *popWait) mayWaitUntil(end int64) bool {
	return w.req.Wait && !w.waiter.Expired && !w.svc.delivery.Closing && w.svc.engine.Now() < end
}

// sleep parks a pop that has found no messages.
func (w *popWait) sleep() step {
	w.slept = true
	return w.park()
}

// park adds the pop to its wait list. It runs in the same hold of the lock as the search, so no
// wake-up is lost.
func (w *popWait) park() step {
	w.waiter.AutoAck, w.waiter.Filling = w.req.AutoAck, !w.slept
	w.waiter.Room = min(w.pop.limits.batch, w.pop.limits.partitions)
	w.passingSince = 0
	w.pop.picker.noteParked()
	w.pop.memory.release()
	w.svc.delivery.PassWake(w.waiter)
	w.svc.delivery.ArmWaiter(w.waiter)
	switch {
	case w.waiter.Parked != nil:
	case w.pop.label != nil:
		delivery.OfLabel(w.pop.label).Waiters.Add(w.waiter)
	case w.req.Pinned:
		name, _ := w.pop.group.Queue.Options.PinnedName(w.req.Partition)
		delivery.PinnedWaiters(w.pop.group, name).Add(w.waiter)
	default:
		delivery.Of(w.pop.group).Waiters.Add(w.waiter)
	}
	for _, part := range w.pop.pinned {
		delivery.WatchPinned(part, w.pop.group)
	}
	return stepPark
}

// noteServed uses up the pop's wake-up if that was for a partition from which it has claimed.
func (w *popWait) noteServed(c *candidate) {
	if w.waiter != nil && w.waiter.WokenFor == c.partition && w.waiter.WokenGroup == c.group {
		w.waiter.WokenFor, w.waiter.WokenGroup = nil, nil
	}
}

var errClientGone = errors.New("the client is gone")

// block waits until the parked pop is woken.
func (w *popWait) block() error {
	w.watch()
	select {
	case <-w.waiter.Signal:
		return nil
	case <-w.hangup:
	case <-w.pop.ctx.Done():
	}
	if !w.slept { // it has waited for a full batch, and leaves messages behind
		w.pop.result.Empty = EmptyNothing
	}
	return errClientGone
}

func (w *popWait) watch() {
	if w.req.Watch != nil && w.hangup == nil {
		w.hangup, w.unwatch = w.req.Watch()
	}
}

// noteYield notes whether the pop has waited for something else than messages. If so, its client may be gone.
func (w *popWait) noteYield(waited bool) { w.yielded = w.yielded || waited }

// clientGone reports whether the client has stopped waiting (R11).
func (w *popWait) clientGone() bool {
	select {
	case <-w.hangup:
		return true
	case <-w.pop.ctx.Done():
		return true
	default:
	}
	waited := w.slept || w.filling || w.yielded
	return waited && w.req.StillThere != nil && !w.req.StillThere()
}

// PausedHold is how long pop maintenance holds a long poll. The SDKs pop again at once after an
// empty response, and would spin without it.
const PausedHold = state.Second

// paused is attempt during pop maintenance (R121). A held pop is in no wait list: its timer or the
// end of maintenance wakes it.
func (w *popWait) paused() step {
	svc := w.svc
	if end := min(w.startedAt+PausedHold, w.deadline); w.mayWaitUntil(end) {
		w.pop.picker.returnCandidates()
		w.pop.memory.release()
		w.pop.reading, w.slept = false, true
		if w.waiter.Parked != nil {
			w.waiter.Parked.Remove(w.waiter)
		}
		svc.delivery.PassWake(w.waiter)
		svc.delivery.WakeAt(w.waiter, end)
		return stepPark
	}
	w.pop.result.Empty = EmptyPaused
	w.pop.result.Conflation = w.req.Conflation
	return stepDone
}

// notePassing starts the time that the pop may spend on messages that do not match, unless it has started.
func (w *popWait) notePassing() { w.passingSince = cmp.Or(w.passingSince, w.svc.engine.Now()) }

// stopsExamining reports whether the pop has spent its time on messages that did not match. The next pop goes on
// from there.
func (w *popWait) stopsExamining() bool {
	if w.passingSince == 0 {
		return false
	}
	end := w.deadline
	if !w.req.Wait {
		end = w.startedAt + filterPatience
	}
	return w.svc.engine.Now() >= max(end, w.passingSince+filterGrace) || w.svc.delivery.Closing
}
