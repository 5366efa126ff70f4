package transport

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// failingListener fails with the errors given before it does its work.
type failingListener struct {
	net.Listener
	errs []error
}

func (l *failingListener) Accept() (net.Conn, error) {
	if len(l.errs) > 0 {
		err := l.errs[0]
		l.errs = l.errs[1:]
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", err)}
	}
	return l.Listener.Accept()
}

func TestAcceptRetriesDuringAShortageOfDescriptors(t *testing.T) {
	inner := listen(t)
	l := NewListener(&failingListener{inner, []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM}}, &Slots{Limit: 10}, func() {})
	defer l.Close() //nolint:errcheck // test socket
	client, err := net.Dial("tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close() //nolint:errcheck // test socket
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c.Close() //nolint:errcheck // test socket
}

func TestAnotherErrorOfAcceptIsReturned(t *testing.T) {
	l := NewListener(&failingListener{listen(t), []error{syscall.EINVAL}}, &Slots{Limit: 10}, func() {})
	defer l.Close() //nolint:errcheck // test socket
	if _, err := l.Accept(); !errors.Is(err, syscall.EINVAL) {
		t.Fatal(err)
	}
}

func TestCloseEndsAnAcceptThatWaits(t *testing.T) {
	shortage := make([]error, 1000)
	for i := range shortage {
		shortage[i] = syscall.EMFILE
	}
	l := NewListener(&failingListener{listen(t), shortage}, &Slots{Limit: 10}, func() {})
	ended := make(chan error)
	go func() {
		_, err := l.Accept()
		ended <- err
	}()
	l.Close() //nolint:errcheck // test socket
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Fatal(err)
	}
}

// testTimeout is how long a test waits for something that should happen at once.
const testTimeout = 10 * time.Second

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}
