//go:build linux && !portable

package platform

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// HasPoller reports whether [NewPoller] works in this build.
const HasPoller = true

// Event reports that the socket Fd is ready. Events is a set of the bits below.
type Event = unix.EpollEvent

// The conditions of a socket. A Poller reports Broken without being asked to.
const (
	Readable   = unix.EPOLLIN
	PeerClosed = unix.EPOLLRDHUP // the peer sends no more, although input may be unread
	Broken     = unix.EPOLLHUP | unix.EPOLLERR
)

// Poller waits for many sockets at once, with epoll. It is level-triggered, and closing the last
// descriptor of a socket removes it.
type Poller struct {
	epoll int
	wake  int // an eventfd
}

// NewPoller returns a poller without sockets. The caller must call Close.
func NewPoller() (*Poller, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll_create: %w", err)
	}
	wake, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		_ = unix.Close(epoll) //nolint:errcheck // it holds no data
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	p := &Poller{epoll, wake}
	// The counter is never read: with edge triggering, each increment is an event.
	if err := p.Add(wake, unix.EPOLLIN|unix.EPOLLET); err != nil {
		p.Close()
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	return p, nil
}

// Close frees the poller, but not its sockets.
func (p *Poller) Close() {
	_ = unix.Close(p.epoll) //nolint:errcheck // it holds no data
	_ = unix.Close(p.wake)  //nolint:errcheck // likewise
}

// Add starts to report the given conditions of a socket.
func (p *Poller) Add(fd int, events uint32) error { return p.control(unix.EPOLL_CTL_ADD, fd, events) }

// Modify replaces the conditions that are reported for a socket.
func (p *Poller) Modify(fd int, events uint32) error {
	return p.control(unix.EPOLL_CTL_MOD, fd, events)
}

// Remove stops reporting a socket.
func (p *Poller) Remove(fd int) error { return p.control(unix.EPOLL_CTL_DEL, fd, 0) }

func (p *Poller) control(op, fd int, events uint32) error {
	return unix.EpollCtl(p.epoll, op, fd, &Event{Events: events, Fd: int32(fd)})
}

// Wait fills ready and returns the number of events. It waits for at most timeout milliseconds, or
// without a limit if that is -1, and it may return 0 earlier.
func (p *Poller) Wait(ready []Event, timeout int) int {
	n, _ := unix.EpollWait(p.epoll, ready, timeout) //nolint:errcheck // it fails only if a signal interrupts it
	return max(n, 0)
}

// Wake ends the current or the next Wait, with an event whose Fd is none of the sockets. It may be
// called from any goroutine.
func (p *Poller) Wake() {
	one := [8]byte{1}
	_, _ = unix.Write(p.wake, one[:]) //nolint:errcheck // it fails only if the counter is full, which also ends the wait
}
