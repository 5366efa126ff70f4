//go:build linux && !portable

package eventloop

import (
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// fullStream has read one line ahead, and can pass no output on to its socket.
type fullStream struct{ readErr error }

func (s fullStream) Receive(_ int, b []byte) (int, error) { return copy(b, "ahead\n"), s.readErr }
func (fullStream) Send(_ int, b []byte) (int, error)      { return len(b), ErrPending }
func (fullStream) End(int)                                {}

func TestAStreamWithPendingWorkLeavesWithoutAnotherEvent(t *testing.T) {
	f := func(s Stream, want string) {
		t.Helper()
		h := &lines{news: make(chan struct{}, 1)}
		l, err := New(h, time.Hour)
		assert.NilError(t, err)
		pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK, 0)
		assert.NilError(t, err)
		assert.Assert(t, l.AddStream(pair[0], s))
		h.heard(t, want)
		assert.NilError(t, l.Close(t.Context()))
		assert.NilError(t, syscall.Close(pair[1]))
	}
	f(fullStream{}, `leave "" false`)
	f(fullStream{ErrPending}, `leave "ahead\n" false`)
}
