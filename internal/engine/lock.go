package engine

import (
	"errors"
	"math/bits"
	"sync/atomic"
	"time"

	"queend/log"
)

// Locked runs fn under the state lock for a request. A panic in fn may leave the state inconsistent, so it is
// reported to Config.OnFail, which ends the process.
func (e *Engine) Locked(fn func()) { e.LockedFor(Request, fn) }

// LockedFor is Locked for a background task, which is charged for the hold, and may have to let requests go first.
func (e *Engine) LockedFor(kind TaskKind, fn func()) {
	e.lock(kind)
	sound := false
	defer func() {
		if !sound {
			e.Config.OnFail(errors.New("broker: panic while the state was locked"))
		}
		e.unlock()
	}()
	fn()
	e.State.PackSurplus()
	sound = true
}

// Unlocked releases the state lock, which the caller holds, while fn runs.
func (e *Engine) Unlocked(fn func()) {
	e.State.PackSurplus()
	defer e.lock(e.holder)
	e.unlock()
	fn()
}

// Holder returns for whom the caller holds the lock.
func (e *Engine) Holder() TaskKind { return e.holder }

// lock reads no clock for a request that finds the lock free. TryLock is as fair as Lock, because it fails while the
// mutex is being handed to goroutines that have waited for a millisecond.
func (e *Engine) lock(kind TaskKind) {
	switch {
	case kind == TaskReplica: // it serves the leader's requests
		e.awaitLock()
		e.Meters.count(kind, holding, 1)
	case kind != Request:
		e.lockInTurn(kind)
		e.Meters.count(kind, holding, 1)
	case e.mu.TryLock():
		e.waits.counts[0].Add(1)
	default:
		e.waits.add(e.awaitLock())
	}
	e.holder, e.Clock.locked = kind, true
}

func (e *Engine) awaitLock() (wait time.Duration) {
	began := e.Uptime()
	e.share.waiting.Add(1)
	e.mu.Lock()
	e.share.waiting.Add(-1)
	wait = e.Uptime() - began
	e.Budget.NoteWait(wait)
	return wait
}

// Uptime is the clock for the waits of requests.
func (e *Engine) Uptime() time.Duration { return e.Meters.now() }

func (e *Engine) unlock() {
	if e.holder != Request {
		e.Meters.count(e.holder, holding, -1)
		e.chargeHold(e.holder)
	}
	e.Clock.locked, e.Clock.isRead = false, false
	e.mu.Unlock()
}

// lockWaits is the histogram of the requests' waits. It is atomic so that it can be read without the lock.
type lockWaits struct {
	counts [len(log.Spread{})]atomic.Uint64
	total  atomic.Int64
}

func (w *lockWaits) add(wait time.Duration) {
	bucket := bits.Len64(uint64((wait - 1).Microseconds()))
	w.counts[min(bucket, len(w.counts)-1)].Add(1)
	w.total.Add(int64(wait))
}

// Timings says where the time of a broker goes.
type Timings struct {
	Jobs          []TaskTimes
	LockWaits     log.Spread // of each acquisition of the state lock by a request, in microseconds
	LockWaitTotal time.Duration
}

// Timings does not take the state lock.
func (e *Engine) Timings() Timings {
	t := Timings{Jobs: e.Tasks.times(), LockWaitTotal: time.Duration(e.waits.total.Load())}
	for i := range t.LockWaits {
		t.LockWaits[i] = e.waits.counts[i].Load()
	}
	return t
}
