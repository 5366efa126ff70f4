package timer

import (
	"context"
	"iter"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Selection chooses timers of a queue, which need not exist, to cancel.
type Selection struct {
	Tenant           queend.ID
	Queue            string
	Prefix, Contains string // of the key; empty: all
	Before           *int64 // only timers created before this wall time, in microseconds; nil: all
	DryRun           bool   // only count
}

// Cancellation is the result of cancelling a Selection.
type Cancellation struct {
	Cancelled int // timers that were cancelled, or in a dry run would be
	Remaining int // the other timers of the queue
	// Before is set by a dry run. A Selection with this value keeps the timers created after the dry run.
	Before int64
}

const (
	cancelStep = 256 // timers in one record and one hold of the lock
	// cancelAhead is how many steps are made before waiting for the log, which bounds the log's buffer.
	cancelAhead = 64
)

// CancelMany cancels the selected timers that are pending when it begins (T30). It reads their bodies only
// in a job queue.
//
// After an error or a crash some of them may be left, which a repeated call cancels.
func (svc *Service) CancelMany(ctx context.Context, s Selection) (res Cancellation, err error) {
	queue, possible := keyOf(s.Tenant, s.Queue, "")
	if !possible {
		return res, nil
	}
	var timers state.View[state.Timer]
	var end int64 // later timers are spared
	svc.engine.Locked(func() {
		engine.NoteChangeTime(ctx, svc.engine.Begin())
		timers, end = svc.state.Timers.Frozen(), svc.state.LastTimestamp+1
		if s.Before != nil {
			end = min(end, svc.state.Clock.Cutoff(*s.Before))
		}
	})
	var step []state.Timer
	selected := 0
	for t := range withPrefix(timers, s) {
		if t.Created >= end || !strings.Contains(t.Name, s.Contains) {
			continue
		}
		selected++
		if s.DryRun {
			continue
		}
		step = append(step, t)
		if len(step) == cancelStep {
			res.Cancelled, step = res.Cancelled+svc.cancelCreatedBefore(step, end), step[:0]
		}
		if selected%(cancelStep*cancelAhead) == 0 {
			if err := svc.engine.AwaitAll(ctx); err != nil {
				return Cancellation{}, err
			}
		}
	}
	if s.DryRun {
		res = Cancellation{selected, timers.Count(queue) - selected, svc.state.Clock.Wall(end)}
		if s.Before != nil {
			res.Before = min(res.Before, *s.Before)
		}
	} else {
		res.Cancelled += svc.cancelCreatedBefore(step, end)
		svc.engine.Locked(func() { res.Remaining = svc.state.Timers.Count(queue) })
	}
	return res, svc.engine.AwaitAll(ctx)
}

// withPrefix yields the timers of a selection's queue and prefix.
func withPrefix(timers state.View[state.Timer], s Selection) iter.Seq[state.Timer] {
	if prefix, possible := keyOf(s.Tenant, s.Queue, s.Prefix); possible {
		return timers.WithPrefix(prefix, "")
	}
	return func(func(state.Timer) bool) {}
}

// cancelCreatedBefore cancels timers in one record, and returns how many. It leaves out those that have
// ended since they were selected, even if a new timer has taken the key.
func (svc *Service) cancelCreatedBefore(step []state.Timer, end int64) (n int) {
	var recordsEnds bool
	svc.engine.Locked(func() { recordsEnds = len(step) > 0 && svc.recordsEnds(step[0].Queue()) })
	bodies := map[state.Address]state.TimerBody{}
	if recordsEnds {
		for t := range svc.withBodies(engine.Request, step) {
			if t.err == nil { // or it is cancelled without a record, like one that changes meanwhile
				bodies[t.Body] = withoutPayload(&t.body)
			}
		}
	}
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		for i := range step {
			if t, found := svc.state.Timers.Get(step[i].Key); found && t.Created < end {
				was := stored{Timer: t, err: errBodyGone}
				if body, isRead := bodies[t.Body]; isRead {
					was.body, was.err = body, nil
				}
				svc.cancel(rec, &was)
				n++
			}
		}
		svc.engine.Commit(rec)
		svc.counters.Cancelled += uint64(n)
	})
	return n
}
