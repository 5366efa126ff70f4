package remote

import (
	"cmp"
	"errors"
	"slices"
)

// The order in which messages pass the throttle (FL53). Many bad messages look like an outage, and only an untried
// one can tell the two apart. The methods in this file need the throttle's lock.

var errDisplaced = errors.New("it has made room for an untried message")

// waiter is a message in the throttle's line.
type waiter struct {
	isSuspect bool
	displaced bool          // it has to go back to the broker
	wake      chan struct{} // its own, so that a change wakes only one message
}

func (w *waiter) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// join adds a message to the line. If all places then wait for a probe, the worker could claim no untried message,
// so a suspect is displaced.
func (t *throttle) join(id string) *waiter {
	w := &waiter{isSuspect: t.blame.suspects[id] != nil, wake: make(chan struct{}, 1)}
	t.line = append(t.line, w)
	needsRoom := t.prefersUntried() && t.pause() > 0 && len(t.line) >= int(t.concurrency)
	if !needsRoom {
		return w
	}
	if last := t.newest(isSuspect); last != nil {
		last.displaced = true
		last.signal()
	}
	return w
}

func (t *throttle) leave(w *waiter) {
	i := slices.Index(t.line, w)
	t.line = slices.Delete(t.line, i, i+1)
	t.wakeNext()
}

func (t *throttle) wakeNext() {
	if len(t.line) > 0 {
		t.next().signal()
	}
}

// next returns the message whose turn it is. The line must not be empty.
func (t *throttle) next() *waiter {
	if t.prefersUntried() {
		return cmp.Or(t.newest(isUntried), t.line[0]) // older ones may belong to the same run of bad messages
	}
	return t.line[0]
}

// prefersUntried reports whether probes have become so rare that an untried message cannot wait for its turn.
func (t *throttle) prefersUntried() bool { return t.probePause > minProbePause }

// newest returns the last message in the line that matches, or nil.
func (t *throttle) newest(matches func(*waiter) bool) *waiter {
	for _, w := range slices.Backward(t.line) {
		if matches(w) {
			return w
		}
	}
	return nil
}

func isSuspect(w *waiter) bool { return w.isSuspect }
func isUntried(w *waiter) bool { return !w.isSuspect }
