//go:build linux && !portable

package platform

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Hangups reports the sockets whose peers hang up, even after input that is still unread. It uses
// one epoll instance and one goroutine for all of them, and is safe for concurrent use.
type Hangups struct {
	epoll *os.File
	raw   syscall.RawConn // of epoll
}

// hangupEvents requests one event per watch. Unread input does not hide EPOLLRDHUP.
const hangupEvents = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLONESHOT

// NewHangups starts a goroutine that calls gone once with the token of each socket that hangs up,
// until Close. A call may still arrive shortly after Remove.
func NewHangups(gone func(token uint64)) (*Hangups, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll_create: %w", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		_ = unix.Close(fd) //nolint:errcheck // an epoll instance holds no data
		return nil, fmt.Errorf("epoll instance: %w", err)
	}
	// An epoll instance can itself be polled, so its goroutine waits in the
	// runtime like one that reads a socket, and Close wakes it.
	h := &Hangups{epoll: os.NewFile(uintptr(fd), "hangups")}
	if h.raw, err = h.epoll.SyscallConn(); err != nil {
		h.Close()
		return nil, fmt.Errorf("epoll instance: %w", err)
	}
	go h.run(gone)
	return h, nil
}

// Close ends all watches without reporting them.
func (h *Hangups) Close() { _ = h.epoll.Close() } //nolint:errcheck // an epoll instance holds no data

func (h *Hangups) run(gone func(token uint64)) {
	events := make([]unix.EpollEvent, 128)
	for {
		n := 0
		err := h.raw.Read(func(fd uintptr) bool {
			n, _ = unix.EpollWait(int(fd), events, 0) //nolint:errcheck // without a wait, no signal can interrupt it
			return n > 0
		})
		if err != nil {
			return // closed
		}
		for _, event := range events[:n] {
			gone(uint64(uint32(event.Fd)) | uint64(uint32(event.Pad))<<32)
		}
	}
}

// Add watches a socket that is not being watched. It returns false only if the socket is closed: a
// watch that fails for lack of memory, or after Close, does not mean that the peer has gone.
func (h *Hangups) Add(socket syscall.RawConn, token uint64) (open bool) {
	return h.control(socket, unix.EPOLL_CTL_ADD, token)
}

// Remove ends a watch, if there is one.
func (h *Hangups) Remove(socket syscall.RawConn, token uint64) {
	h.control(socket, unix.EPOLL_CTL_DEL, token)
}

// control calls epoll_ctl while it holds both descriptors, so that neither can be closed and reused
// meanwhile.
func (h *Hangups) control(socket syscall.RawConn, op int, token uint64) (open bool) {
	event := unix.EpollEvent{Events: hangupEvents, Fd: int32(token), Pad: int32(token >> 32)}
	err := socket.Control(func(fd uintptr) {
		_ = h.raw.Control(func(epoll uintptr) { //nolint:errcheck // see Add
			_ = unix.EpollCtl(int(epoll), op, int(fd), &event) //nolint:errcheck // see Add and Remove
		})
	})
	return err == nil
}
