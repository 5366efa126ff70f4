package api

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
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

func TestAShortageOfDescriptorsPasses(t *testing.T) {
	inner := listen(t)
	l := newListener(&failingListener{inner, []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM}}, 10, func() {})
	defer l.Close()
	client, err := net.Dial("tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

func TestAnotherErrorOfAcceptIsReturned(t *testing.T) {
	l := newListener(&failingListener{listen(t), []error{syscall.EINVAL}}, 10, func() {})
	defer l.Close()
	if _, err := l.Accept(); !errors.Is(err, syscall.EINVAL) {
		t.Fatal(err)
	}
}

func TestCloseEndsAnAcceptThatWaits(t *testing.T) {
	shortage := make([]error, 1000)
	for i := range shortage {
		shortage[i] = syscall.EMFILE
	}
	l := newListener(&failingListener{listen(t), shortage}, 10, func() {})
	ended := make(chan error)
	go func() {
		_, err := l.Accept()
		ended <- err
	}()
	l.Close()
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Fatal(err)
	}
}
