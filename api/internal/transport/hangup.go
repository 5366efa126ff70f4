package transport

import (
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
)

// HangupWatcher notifies parked handlers when their clients disconnect. It uses one epoll instance
// and one goroutine for all connections. A client that closes only its sending side counts as
// disconnected. TCP keep-alive detects a host that vanishes.
type HangupWatcher struct {
	epoll   *os.File
	raw     syscall.RawConn // of epoll
	mu      sync.Mutex
	last    uint64                   // most recent token
	waiting map[uint64]chan struct{} // by token
}

// hangupEvents requests one event per watch. Unread input does not hide EPOLLRDHUP.
const hangupEvents = syscall.EPOLLRDHUP | syscall.EPOLLHUP | syscall.EPOLLONESHOT

// NewHangupWatcher starts the watcher. Close ends it.
func NewHangupWatcher() (*HangupWatcher, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll_create: %w", err)
	}
	if err := syscall.SetNonblock(fd, true); err != nil {
		_ = syscall.Close(fd)
		return nil, fmt.Errorf("epoll instance: %w", err)
	}
	// An epoll instance can itself be polled, so its goroutine waits in the
	// runtime like one that reads a socket, and Close wakes it.
	h := &HangupWatcher{epoll: os.NewFile(uintptr(fd), "hangups"), waiting: map[uint64]chan struct{}{}}
	if h.raw, err = h.epoll.SyscallConn(); err != nil {
		_ = h.epoll.Close()
		return nil, fmt.Errorf("epoll instance: %w", err)
	}
	go h.run()
	return h, nil
}

// Close stops the watcher. It does not close the channels of active watches.
func (h *HangupWatcher) Close() { _ = h.epoll.Close() } //nolint:errcheck // an epoll instance holds no data

func (h *HangupWatcher) run() {
	events := make([]syscall.EpollEvent, 128)
	for {
		n := 0
		err := h.raw.Read(func(fd uintptr) bool {
			n, _ = syscall.EpollWait(int(fd), events, 0)
			return n > 0
		})
		if err != nil {
			return // closed
		}
		for _, event := range events[:n] {
			h.fire(tokenOf(event))
		}
	}
}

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
	if !h.control(raw, syscall.EPOLL_CTL_ADD, token) {
		h.fire(token)
	}
	return ch, sync.OnceFunc(func() {
		h.forget(token)
		// This fails if c was never added, or if closing it has already removed it.
		_ = h.control(raw, syscall.EPOLL_CTL_DEL, token)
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

// control calls epoll_ctl while it holds both descriptors, so that neither can be closed and reused
// meanwhile. It returns false only if the connection is closed: a watch that fails for lack of
// memory, or a closed watcher, does not mean that the client has gone.
func (h *HangupWatcher) control(raw syscall.RawConn, op int, token uint64) (open bool) {
	event := syscall.EpollEvent{Events: hangupEvents, Fd: int32(token), Pad: int32(token >> 32)}
	err := raw.Control(func(fd uintptr) {
		_ = h.raw.Control(func(epoll uintptr) {
			_ = syscall.EpollCtl(int(epoll), op, int(fd), &event)
		})
	})
	return err == nil
}

func tokenOf(event syscall.EpollEvent) uint64 {
	return uint64(uint32(event.Fd)) | uint64(uint32(event.Pad))<<32
}

// HungUp reports whether the peer of c has hung up, without consuming input. Unlike Watch, it
// cannot detect a hang-up that follows unread bytes.
func HungUp(c net.Conn) bool {
	raw := descriptorOf(c)
	if raw == nil {
		return false
	}
	gone := false
	err := raw.Control(func(fd uintptr) {
		var one [1]byte
		n, _, err := syscall.Recvfrom(int(fd), one[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		gone = err == nil && n == 0 || err != nil && err != syscall.EAGAIN && err != syscall.EINTR
	})
	return gone || err != nil
}

// descriptorOf unwraps c to its socket, or returns nil if it has none.
func descriptorOf(c net.Conn) syscall.RawConn {
	for {
		switch layer := c.(type) {
		case interface{ NetConn() net.Conn }:
			c = layer.NetConn()
		case syscall.Conn:
			raw, err := layer.SyscallConn()
			if err != nil {
				return nil
			}
			return raw
		default:
			return nil
		}
	}
}
