//go:build !linux || portable

package platform

import (
	"errors"
	"fmt"
)

// HasPoller reports whether [NewPoller] works in this build.
const HasPoller = false

// Event reports that the socket Fd is ready. Events is a set of the bits below.
type Event struct {
	Events uint32
	Fd     int32
}

// The conditions of a socket.
const (
	Readable = 1 << iota
	PeerClosed
	Broken
)

// Poller cannot be created in this build. It exists so that its users compile.
type Poller struct{}

var errNoPoller = fmt.Errorf("epoll needs the build for Linux: %w", errors.ErrUnsupported)

// NewPoller returns an error that wraps [errors.ErrUnsupported].
func NewPoller() (*Poller, error) { return nil, errNoPoller }

func (*Poller) Close()                   {}
func (*Poller) Add(int, uint32) error    { return errNoPoller }
func (*Poller) Modify(int, uint32) error { return errNoPoller }
func (*Poller) Remove(int) error         { return errNoPoller }
func (*Poller) Wait([]Event, int) int    { return 0 }
func (*Poller) Wake()                    {}
