//go:build linux || darwin || freebsd

package platform

import (
	"time"

	"golang.org/x/sys/unix"
)

// OpenFileLimit returns how many file descriptors the process may have open.
func OpenFileLimit() (uint64, error) {
	var files unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files)
	return uint64(files.Cur), err
}

// DisableCoreDumps keeps the process from writing a core dump when it crashes.
func DisableCoreDumps() error { return unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}) }

// CPUTime returns the CPU time that the process has used, or zeros if that is unknown.
func CPUTime() (user, system time.Duration) {
	var usage unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &usage) != nil {
		return 0, 0
	}
	return time.Duration(usage.Utime.Nano()), time.Duration(usage.Stime.Nano())
}
