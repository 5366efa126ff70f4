package engine

import (
	"context"
	"slices"
	"sync"
	"time"

	"queend/internal/membudget"
)

// Admission is the write budget, which applies backpressure to producers. It bounds the bytes of
// pushes in progress, plus the bytes by which flushes and joins have fallen behind. A push that
// does not fit waits in a FIFO queue.
//
// The request that has the overdraft of the memory for reads goes first, and waits only for flushes and joins. An
// admitted request may be waiting for that overdraft.
type Admission struct {
	engine *Engine

	budget int64        // negative: unlimited
	over   func() int64 // bytes by which flushing has fallen behind

	mu      sync.Mutex
	taken   int64
	lag     joinLag
	waiters []*admitted
}

// admitted is a push that waits for the budget or holds a part of it.
type admitted struct {
	bytes     int64
	overdrawn bool
	in        chan struct{} // closed when it is admitted
}

// Admit reserves bytes of the write budget, and waits up to AdmitHoldMS for them. The caller must
// call release once the push is durable or has failed. The error is a *Refusal.
func (a *Admission) Admit(ctx context.Context, bytes int64) (release func(), err error) {
	if err := a.engine.Disk.Refusal(); err != nil {
		return nil, err
	}
	return a.AdmitDraining(ctx, bytes)
}

// AdmitDraining is Admit for a small write of a consumer, without which a full disk could not be emptied.
func (a *Admission) AdmitDraining(ctx context.Context, bytes int64) (release func(), err error) {
	if a.budget < 0 {
		return func() {}, nil
	}
	if err := MayWait(ctx); err != nil { // a batch is too small to need a reservation
		if a.Fits(bytes) {
			return func() {}, nil
		}
		return nil, err
	}
	w := a.enter(bytes, membudget.From(ctx).Overdrawn())
	release = func() { a.leave(w) }
	select {
	case <-w.in:
		return release, nil
	default:
	}
	hold := time.NewTimer(time.Duration(a.engine.Config.AdmitHoldMS) * time.Millisecond)
	defer hold.Stop()
	select {
	case <-w.in:
		return release, nil
	case <-ctx.Done():
		release()
		return nil, Refuse(CodeTimeout, "deadline passed while waiting for the write budget; nothing was stored")
	case <-hold.C:
		release()
		return nil, Refuse(CodeOverloaded, "the write budget is full")
	case <-a.engine.Tasks.Context.Done():
		release()
		return nil, Refuse(CodeTimeout, "the broker is closing; nothing was stored")
	}
}

// Fits reports whether bytes would be admitted at once. It does not reserve them.
func (a *Admission) Fits(bytes int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.budget < 0 || len(a.waiters) == 0 && a.taken+a.over()+a.lag.excess()+bytes <= a.budget
}

func (a *Admission) enter(bytes int64, overdrawn bool) *admitted {
	w := &admitted{bytes: bytes, overdrawn: overdrawn, in: make(chan struct{})}
	a.mu.Lock()
	defer a.mu.Unlock()
	place := len(a.waiters)
	if overdrawn {
		place = 0
	}
	a.waiters = slices.Insert(a.waiters, place, w)
	a.advance()
	return w
}

// leave removes a waiting push, or returns the bytes of an admitted one.
func (a *Admission) leave(w *admitted) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.Index(a.waiters, w); i >= 0 {
		a.waiters = slices.Delete(a.waiters, i, i+1)
	} else {
		a.taken -= w.bytes
	}
	a.advance()
}

// Changed admits waiting pushes after a flush has shrunk the tails.
func (a *Admission) Changed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advance()
}

// advance admits waiting pushes in order while they fit. A push that is larger than the whole
// budget is admitted when it is alone.
func (a *Admission) advance() {
	over := a.over() + a.lag.excess()
	for len(a.waiters) > 0 {
		w := a.waiters[0]
		waitsForOthers := a.taken > 0 && !w.overdrawn
		mayExceed := over == 0 && !waitsForOthers
		if a.taken+over+w.bytes > a.budget && !mayExceed {
			return
		}
		a.taken += w.bytes
		a.waiters = a.waiters[1:]
		close(w.in)
	}
}

// TailOver returns by how many bytes the tails exceed twice Config.TailBytes.
func (a *Admission) TailOver() int64 {
	return max(a.engine.State.TailBytes.Load()-2*a.engine.Config.TailBytes, 0)
}

// AdmissionStats describe the write budget, in bytes.
type AdmissionStats struct {
	Taken   int64
	Waiting int // pushes that wait for the budget
}

func (a *Admission) Stats() AdmissionStats {
	a.mu.Lock()
	defer a.mu.Unlock()
	return AdmissionStats{Taken: a.taken, Waiting: len(a.waiters)}
}
