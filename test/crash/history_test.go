//go:build linux

package crash

import (
	"math"
	"sync"

	"queend/test/fusedisk"
)

// never is the completion step of a call that got no response.
const never = math.MaxInt

// event is a call and its outcome. Time is measured in steps of the disk.
type event struct {
	call
	reply
	sent int // steps when it was sent
	done int // steps when the response arrived, or never
}

// history is all calls to a broker and their responses.
type history struct {
	mu     sync.Mutex
	events []*event
}

// do makes a call and records it.
func (h *history) do(d *fusedisk.Disk, c *child, what call) (reply, bool) {
	e := &event{call: what, done: never, sent: d.Steps()}
	h.mu.Lock()
	h.events = append(h.events, e)
	h.mu.Unlock()
	r, ok := c.do(what)
	if ok && r.Err == "" {
		h.mu.Lock()
		e.reply, e.done = r, d.Steps()
		h.mu.Unlock()
		return r, true
	}
	return r, false
}

// until returns the history at a power cut after step k: without later calls, and without
// responses that arrived later.
func (h *history) until(k int) *history {
	h.mu.Lock()
	defer h.mu.Unlock()
	past := &history{}
	for _, e := range h.events {
		if e.sent > k {
			continue
		}
		old := *e
		if e.done > k {
			old.done, old.reply = never, reply{}
		}
		past.events = append(past.events, &old)
	}
	return past
}

// rebase returns the history as the past of a new disk that continues from a power cut after
// step k. The order of events is preserved.
func (h *history) rebase(k int) *history {
	for _, e := range h.events {
		e.sent -= k + 1
		if e.done != never {
			e.done -= k + 1
		}
	}
	return h
}

// answered counts the calls that got a response.
func (h *history) answered() (n int) {
	for _, e := range h.events {
		if e.done != never {
			n++
		}
	}
	return n
}
