package transport

import (
	"net"
	"sync"
	"syscall"

	"queend/internal/platform"
)

// HangupWatcher notifies parked handlers when their clients disconnect. A client that closes only
// its sending side counts as disconnected. TCP keep-alive detects a host that vanishes.
type HangupWatcher struct {
	sockets *platform.Hangups
	mu      sync.Mutex
	last    uint64                   // most recent token
	waiting map[uint64]chan struct{} // by token
}

// NewHangupWatcher starts the watcher. Close ends it.
func NewHangupWatcher() (*HangupWatcher, error) {
	h := &HangupWatcher{waiting: map[uint64]chan struct{}{}}
	var err error
	if h.sockets, err = platform.NewHangups(h.fire); err != nil {
		return nil, err
	}
	return h, nil
}

// Close stops the watcher. It does not close the channels of active watches.
func (h *HangupWatcher) Close() { h.sockets.Close() }

// Watch returns a channel that is closed once the peer of c has hung up. The caller must call stop
// before c is closed or watched again; a second call does nothing. If c cannot be watched, the
// channel is never closed.
func (h *HangupWatcher) Watch(c net.Conn) (gone <-chan struct{}, stop func()) {
	raw := descriptorOf(c)
	ch := make(chan struct{})
	if raw == nil {
		return ch, func() {}
	}
	h.mu.Lock()
	h.last++
	token := h.last
	h.waiting[token] = ch
	h.mu.Unlock()
	if !h.sockets.Add(raw, token) {
		h.fire(token)
	}
	return ch, sync.OnceFunc(func() {
		h.forget(token)
		h.sockets.Remove(raw, token)
	})
}

func (h *HangupWatcher) fire(token uint64) {
	if ch := h.forget(token); ch != nil {
		close(ch)
	}
}

// forget removes a watch and returns its channel, or nil if it has already fired.
func (h *HangupWatcher) forget(token uint64) chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	ch := h.waiting[token]
	delete(h.waiting, token)
	return ch
}

// HungUp reports whether the peer of c has hung up, without consuming input. Unlike Watch, it
// may miss a hang-up that follows unread bytes.
func HungUp(c net.Conn) bool { return askSocket(c, platform.HungUp) }

// ClosedByPeer is HungUp for a connection that often has unread bytes. It looks behind them.
func ClosedByPeer(c net.Conn) bool { return askSocket(c, platform.ClosedByPeer) }

func askSocket(c net.Conn, isGone func(fd int) bool) bool {
	raw := descriptorOf(c)
	if raw == nil {
		return false
	}
	gone := false
	err := raw.Control(func(fd uintptr) { gone = isGone(int(fd)) })
	return gone || err != nil
}

// descriptorOf unwraps c to its socket, or returns nil if it has none.
func descriptorOf(c net.Conn) syscall.RawConn {
	socket, ok := socketOf(c).(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}
