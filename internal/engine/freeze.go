package engine

import "queend/internal/state"

// freeze is shared by the requests that have frozen the same queue.
type freeze struct {
	requests int
	ended    chan struct{}
}

// Freeze makes the pushes to a queue and the claims from it wait until thaw is called. A removal that takes several
// records then has the effect of one at its start, so a restore of that moment has exactly what was removed. The queue
// need not exist, and nothing is logged.
//
// The caller does not hold the lock. Until thaw it must neither call Admit nor wait for memory, because the waiting
// writes keep their budget and the messages that they have read.
func (e *Engine) Freeze(q state.QueueKey) (thaw func()) {
	var f *freeze
	e.Locked(func() {
		if e.freezes == nil {
			e.freezes = map[state.QueueKey]*freeze{}
		}
		if e.freezes[q] == nil {
			e.freezes[q] = &freeze{ended: make(chan struct{})}
		}
		f = e.freezes[q]
		f.requests++
	})
	return func() {
		e.Locked(func() {
			f.requests--
			if f.requests == 0 {
				delete(e.freezes, q)
				close(f.ended)
			}
		})
	}
}

// FrozenUntil returns a channel that is closed when a queue thaws, or nil if it is not frozen. The caller holds the
// lock.
func (e *Engine) FrozenUntil(q state.QueueKey) <-chan struct{} {
	if f := e.freezes[q]; f != nil {
		return f.ended
	}
	return nil
}
