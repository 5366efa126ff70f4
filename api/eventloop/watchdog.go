package eventloop

import "time"

// commit makes the handler's call on the loop's own goroutine, because waking another one per batch would cost a
// single client more than the rest of its request. It returns false if that timed out: the loop then belongs to
// another goroutine, and this one must not touch it again.
func (l *Loop) commit(call func() bool, timeout time.Duration) bool {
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
		l.endBatch()
		l.run()
	}
}
