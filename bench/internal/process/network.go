package process

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// Network is a network namespace that has only a loopback. One thread is in it, so the processes that this thread
// starts and the sockets that it opens are too. A nil Network stands for the namespace of this program.
type Network struct{ calls chan func() }

// NewNetwork needs the capability CAP_SYS_ADMIN.
func NewNetwork() (*Network, error) {
	n := &Network{calls: make(chan func())}
	entered := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that no other goroutine gets the thread
		err := enterNewNetwork()
		entered <- err
		if err != nil {
			return
		}
		for call := range n.calls {
			call()
		}
	}()
	if err := <-entered; err != nil {
		return nil, fmt.Errorf("creating a network namespace: %w", err)
	}
	return n, nil
}

func enterNewNetwork() error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket) //nolint:errcheck // nothing was sent
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	loopback.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback)
}

// Do calls work in the namespace. Goroutines that work starts are outside it.
func (n *Network) Do(work func() error) error {
	if n == nil {
		return work()
	}
	done := make(chan error)
	n.calls <- func() { done <- work() }
	return <-done
}

// Close ends the thread. The namespace lasts until its processes have ended too.
func (n *Network) Close() { close(n.calls) }
