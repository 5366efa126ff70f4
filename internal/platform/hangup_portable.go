//go:build !linux || portable

package platform

import (
	"maps"
	"sync"
	"syscall"
	"time"
)

// hangupInterval is the usual time between two checks. Each socket costs a system call per check.
const hangupInterval = 100 * time.Millisecond

// Hangups reports the sockets whose peers hang up, even after input that is still unread. It checks
// all of them at intervals, and does nothing while there are none. It is safe for concurrent use.
type Hangups struct {
	gone func(token uint64)

	mu      sync.Mutex
	sockets map[uint64]syscall.RawConn // by token; nil after Close
	due     bool                       // a check is scheduled or running
}

// NewHangups calls gone once with the token of each socket that hangs up, until Close. A call may
// still arrive shortly after Remove.
func NewHangups(gone func(token uint64)) (*Hangups, error) {
	return &Hangups{gone: gone, sockets: map[uint64]syscall.RawConn{}}, nil
}

// Close ends all watches without reporting them.
func (h *Hangups) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sockets = nil
}

// Add watches a socket that is not being watched. It returns false only if the socket is closed.
func (h *Hangups) Add(socket syscall.RawConn, token uint64) (open bool) {
	if socket.Control(func(uintptr) {}) != nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sockets != nil {
		h.sockets[token] = socket
		h.schedule(hangupInterval)
	}
	return true
}

// Remove ends a watch, if there is one.
func (h *Hangups) Remove(_ syscall.RawConn, token uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.sockets, token)
}

// schedule arranges the next check if one is needed. The caller holds mu.
func (h *Hangups) schedule(after time.Duration) {
	if !h.due && len(h.sockets) > 0 {
		h.due = true
		time.AfterFunc(after, h.check)
	}
}

// check looks at every socket without holding mu, so that it does not delay new watches. With very
// many sockets it lengthens the interval up to tenfold, aiming at a twentieth of one CPU.
func (h *Hangups) check() {
	began := time.Now()
	h.mu.Lock()
	sockets := maps.Clone(h.sockets)
	h.mu.Unlock()
	var hungUp bool
	look := func(fd uintptr) { hungUp = HungUp(int(fd)) }
	for token, socket := range sockets {
		if socket.Control(look) != nil || hungUp {
			h.Remove(socket, token)
			h.gone(token)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.due = false
	h.schedule(min(max(hangupInterval, 20*time.Since(began)), 10*hangupInterval))
}
