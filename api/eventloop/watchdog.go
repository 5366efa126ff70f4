package eventloop

import "time"

// Committer is a Handler whose batches end with a call that may block for long, such as an fsync.
// The loop makes that call on its own goroutine, because waking another one per batch would cost a
// single client more than the rest of its request. If the call does not return in time, a new
// goroutine takes over the loop.
type Committer interface {
	Handler
	// Commit is called before End. It returns the call, or nil if the batch needs none, and how
	// long the loop waits for it. End may run while the call is still blocked, so the call must
	// share no other state with the handler.
	Commit() (call func(), timeout time.Duration)
}

// commit makes the handler's call. It returns false if that timed out: the loop then belongs to
// another goroutine, and this one must not touch it again.
func (l *Loop) commit() bool {
	h, ok := l.handler.(Committer)
	if !ok {
		return true
	}
	call, timeout := h.Commit()
	if call == nil {
		return true
	}
	l.commits++
	own := l.commits
	l.blocked.Store(own) // first, so that the watchdog cannot fire before it and miss it
	l.watchdog.Reset(timeout)
	call()
	return l.blocked.CompareAndSwap(own, 0)
}

// takeOver is called by the watchdog. If a commit is still running, it ends that batch and runs the
// loop from there.
func (l *Loop) takeOver() {
	if l.blocked.Swap(0) != 0 {
		l.run(l.endBatch())
	}
}
