package engine

import (
	"context"
	"slices"
	"sync"
	"time"
)

// admission is the write budget: it bounds the bytes of pushes under way and
// of what they left in the tail beyond the size at which it should have been
// flushed. Who does not fit waits in line.
type admission struct {
	budget int64        // negative: none
	over   func() int64 // bytes of the tail beyond its size

	mu      sync.Mutex
	taken   int64
	waiters []*admitted
}

// admitted is a push that waits, or has come through.
type admitted struct {
	bytes int64
	in    chan struct{} // closed when it came through
}

// Admit reserves bytes of the write budget, waiting up to AdmitHoldMS. release
// gives them back and must be called once the push is durable or has failed.
// The error is a *Refusal.
func (e *Engine) Admit(ctx context.Context, bytes int64) (release func(), err error) {
	a := &e.Admission
	if e.disk.full.Load() {
		return nil, e.DiskRefusal()
	}
	if a.budget < 0 {
		return func() {}, nil
	}
	w := a.enter(bytes)
	release = func() { a.leave(w) }
	select {
	case <-w.in:
		return release, nil
	default:
	}
	hold := time.NewTimer(time.Duration(e.Config.AdmitHoldMS) * time.Millisecond)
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
	case <-e.quit:
		release()
		return nil, Refuse(CodeTimeout, "the broker is closing; nothing was stored")
	}
}

// Fits reports whether bytes could come through at once, without taking them.
func (a *admission) Fits(bytes int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.budget < 0 || len(a.waiters) == 0 && a.taken+a.over()+bytes <= a.budget
}

func (a *admission) enter(bytes int64) *admitted {
	w := &admitted{bytes: bytes, in: make(chan struct{})}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiters = append(a.waiters, w)
	a.advance()
	return w
}

// leave takes a push out, whether it came through or not.
func (a *admission) leave(w *admitted) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.Index(a.waiters, w); i >= 0 {
		a.waiters = slices.Delete(a.waiters, i, i+1)
	} else {
		a.taken -= w.bytes
	}
	a.advance()
}

// Changed lets those in line look again.
func (a *admission) Changed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advance()
}

// advance lets in who fits, first come first. One that is larger than the
// whole budget comes through alone.
func (a *admission) advance() {
	over := a.over()
	for len(a.waiters) > 0 {
		w := a.waiters[0]
		alone := a.taken == 0 && over == 0
		if a.taken+over+w.bytes > a.budget && !alone {
			return
		}
		a.taken += w.bytes
		a.waiters = a.waiters[1:]
		close(w.in)
	}
}

// tailOver is how many bytes the tail has beyond twice its size.
func (e *Engine) tailOver() int64 { return max(e.State.TailBytes.Load()-2*e.Config.TailBytes, 0) }

// AdmissionStats are figures of the write budget, bytes.
type AdmissionStats struct {
	Budget  int64 // negative: none
	Taken   int64
	Waiting int // pushes in line
}

func (a *admission) Stats() AdmissionStats {
	a.mu.Lock()
	defer a.mu.Unlock()
	return AdmissionStats{Budget: a.budget, Taken: a.taken, Waiting: len(a.waiters)}
}
