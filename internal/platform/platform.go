// Package platform has the system calls that differ between operating systems, except those of the log, so
// that no other package of the program needs build constraints. There are three levels of support:
//
//   - Linux has fast versions of some functions, built on epoll and
//     sync_file_range. They are in the files named *_linux.go.
//   - macOS and FreeBSD run the broker with the versions in *_portable.go, which give the same
//     guarantees. The build tag "portable" selects those on Linux too, so that they can be tested.
//   - Any other system, such as Windows, runs only the commands that talk to a broker. There
//     [CheckBroker] returns an error, and the functions that only a broker needs are stubs.
//
// The files named *_unix.go are shared by the first two levels, and *_other.go is for the third.
package platform

import (
	"errors"
	"fmt"
	"runtime"
)

// CheckBroker returns an error that wraps [errors.ErrUnsupported] if this system can neither run a
// broker nor open a data directory.
func CheckBroker() error {
	if runsBroker {
		return nil
	}
	return noBrokerError(runtime.GOOS)
}

// noBrokerError is the name of a system that cannot run a broker.
type noBrokerError string

func (system noBrokerError) Error() string {
	return fmt.Sprintf("running a broker or opening a data directory is not supported on %s, only on Linux, macOS and FreeBSD; "+
		"the commands that talk to a broker work here", string(system))
}

func (noBrokerError) Unwrap() error { return errors.ErrUnsupported }

// ErrLocked means that another process holds the lock that [Lock] tried to take.
var ErrLocked = errors.New("the file is locked")
