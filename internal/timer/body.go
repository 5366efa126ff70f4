package timer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// stored is a timer as it was at one moment, with its body.
type stored struct {
	state.Timer
	body  state.TimerBody
	err   error // why the body is unknown
	retry bool  // err is an I/O error and not damage, so a later read may succeed
}

// withoutPayload returns what names the job of a body, which does not keep a whole block in memory.
func withoutPayload(b *state.TimerBody) state.TimerBody {
	names := state.TimerBody{Partition: b.Partition, Cron: b.Cron}
	names.ID, names.TxnID = b.ID, bytes.Clone(b.TxnID)
	return names
}

// errBodyGone means that the timer has ended since, or that a repair has dropped its body.
var errBodyGone = errors.New("it is no longer stored")

// readBodies returns each timer with its body or an error. It reads them in the order of their
// addresses, so that each block is decompressed once. It logs the firstFailure of the reads, because a
// repeated read may succeed and hide the error. The caller must not hold the lock.
func (svc *Service) readBodies(job engine.TaskKind, timers []state.Timer) []stored {
	all, left := make([]stored, len(timers)), make([]*stored, len(timers))
	for i := range timers {
		all[i].Timer, left[i] = timers[i], &all[i]
	}
	slices.SortFunc(left, func(a, b *stored) int { return a.Body.Compare(b.Body) })
	var failed error
	for len(left) > 0 {
		n := 1
		for n < len(left) && left[n].Body.Partition == left[0].Body.Partition {
			n++
		}
		failed = firstFailure(failed, svc.readPartition(job, left[:n]))
		left = left[n:]
	}
	if failed != nil {
		svc.engine.Tasks.LogFailure(slog.LevelError, "timers: reading payloads failed", failed)
	}
	return all
}

// withBodies yields timers in their order, and holds only a few bodies in memory at a time. The caller
// must not hold the lock.
func (svc *Service) withBodies(job engine.TaskKind, timers []state.Timer) iter.Seq[*stored] {
	return func(yield func(*stored) bool) {
		for len(timers) > 0 {
			n := 0
			for size := int64(0); n < len(timers) && size < stepBytes; n++ {
				size += timers[n].BodyBytes
			}
			some := svc.readBodies(job, timers[:n])
			timers = timers[n:]
			for i := range some {
				if !yield(&some[i]) {
					return
				}
			}
		}
	}
}

// readPartition is readBodies for sorted timers whose bodies are in one partition. It returns the
// firstFailure of its reads.
func (svc *Service) readPartition(job engine.TaskKind, timers []*stored) (failed error) {
	first, last := timers[0].Body, timers[len(timers)-1].Body
	var view *store.View
	svc.engine.LockedFor(job, func() {
		if p := svc.state.Partitions.Get(first.Partition); p != nil {
			view = svc.store.View(p, first.Offset, int64(last.Offset-first.Offset)+1)
		}
	})
	if view != nil {
		defer view.Release()
	}
	for len(timers) > 0 {
		n := 1
		for n < min(len(timers), stepTimers) && timers[n].Body.Offset == timers[0].Body.Offset+queend.Offset(n) {
			n++
		}
		done, err := readAdjacent(view, timers[:n])
		timers, failed = timers[done:], firstFailure(failed, err)
	}
	return failed
}

// readAdjacent reads bodies at consecutive offsets, and returns how many timers it has dealt with. After
// an error it reads only the first, so that damage fails no more timers than it must.
func readAdjacent(view *store.View, timers []*stored) (done int, failed error) {
	var messages []segment.Message
	if view != nil {
		messages, failed = view.ReadAt(timers[0].Body.Offset, len(timers))
	}
	switch {
	case failed != nil && len(timers) > 1:
		done, err := readAdjacent(view, timers[:1])
		return done, firstFailure(err, failed)
	case len(messages) == 0:
		timers[0].err, timers[0].retry = unreadable(cmp.Or(failed, errBodyGone)), failed != nil && !store.IsDamage(failed)
		return 1, failed
	}
	for i := range messages {
		var err error
		if len(messages[i].Payload) == 0 { // a scrub has found it unused
			timers[i].err = unreadable(errBodyGone)
		} else if timers[i].body, err = state.DecodeTimerBody(&messages[i]); err != nil {
			timers[i].err, failed = unreadable(err), firstFailure(failed, err)
		}
	}
	return len(messages), failed
}

// firstFailure is cmp.Or, except that the loss of the lead, which is not logged, hides no other error.
func firstFailure(a, b error) error {
	if errors.Is(a, engine.ErrRetired) {
		return cmp.Or(b, a)
	}
	return cmp.Or(a, b)
}

func unreadable(cause error) error {
	return fmt.Errorf("the timer's payload cannot be read: %w", cause)
}

// unchanged reports whether the timer is still as it was. The caller holds the lock.
func (svc *Service) unchanged(t *stored) bool {
	now, found := svc.state.Timers.Get(t.Key)
	return found && now == t.Timer
}
