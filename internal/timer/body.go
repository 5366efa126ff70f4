package timer

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"unicode/utf8"

	"queend"
	"queend/internal/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// stored is a timer as it was at one moment, with its body.
type stored struct {
	state.Timer
	body produce.TimerBody
	err  error // why the body is unknown
}

// errBodyGone means that the timer has ended since, or that a repair has dropped its body.
var errBodyGone = errors.New("it is no longer stored")

// readBodies fills in the body or the error of each timer. It reads them in the order of their
// addresses, so that each block is decompressed once. The caller must not hold the lock.
func (svc *Service) readBodies(timers []stored) {
	left := make([]*stored, len(timers))
	for i := range timers {
		left[i] = &timers[i]
	}
	slices.SortFunc(left, func(a, b *stored) int { return a.Body.Compare(b.Body) })
	for len(left) > 0 {
		n := 1
		for n < len(left) && left[n].Body.Partition == left[0].Body.Partition {
			n++
		}
		svc.readPartition(left[:n])
		left = left[n:]
	}
}

// withBodies yields timers in their order, and holds only a few bodies in memory at a time. The caller
// must not hold the lock.
func (svc *Service) withBodies(timers []state.Timer) iter.Seq[*stored] {
	return func(yield func(*stored) bool) {
		for len(timers) > 0 {
			var some []stored
			for size := int64(0); len(timers) > 0 && size < stepBytes; timers = timers[1:] {
				some, size = append(some, stored{Timer: timers[0]}), size+timers[0].BodyBytes
			}
			svc.readBodies(some)
			for i := range some {
				if !yield(&some[i]) {
					return
				}
			}
		}
	}
}

// readPartition is readBodies for sorted timers whose bodies are in one partition.
func (svc *Service) readPartition(timers []*stored) {
	first, last := timers[0].Body, timers[len(timers)-1].Body
	var view *store.View
	svc.Locked(func() {
		if p := svc.State.Partitions.Get(first.Partition); p != nil {
			view = svc.store.View(p, first.Offset, int64(last.Offset-first.Offset)+1)
		}
	})
	if view != nil {
		defer view.Release()
	}
	for _, t := range timers {
		if t.body, t.err = readBody(view, t.Body.Offset); t.err != nil {
			t.err = fmt.Errorf("the timer's payload cannot be read: %w", t.err)
		}
	}
}

func readBody(view *store.View, off queend.Offset) (produce.TimerBody, error) {
	if view == nil {
		return produce.TimerBody{}, errBodyGone
	}
	m, found, err := view.ReadAt(off)
	if err == nil && !found {
		err = errBodyGone
	}
	if err != nil {
		return produce.TimerBody{}, err
	}
	return produce.DecodeTimerBody(&m)
}

// unchanged reports whether the timer is still as it was. The caller holds the lock.
func (svc *Service) unchanged(t *stored) bool {
	now, found := svc.State.Timers.Get(t.Key)
	return found && now == t.Timer
}

// asJSON returns a payload as it is delivered. A message must be JSON, so other bytes are wrapped (T17).
func asJSON(payload []byte) []byte {
	switch {
	case len(payload) == 0:
		return []byte("null")
	case json.Valid(payload) && utf8.Valid(payload):
		return bytes.TrimSpace(payload)
	}
	return append(base64.StdEncoding.AppendEncode([]byte(`{"_raw_b64":"`), payload), `"}`...)
}
