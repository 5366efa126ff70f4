//go:build !linux && !darwin && !freebsd

package platform

import "time"

// OpenFileLimit returns the error of [CheckBroker].
func OpenFileLimit() (uint64, error) { return 0, CheckBroker() }

// DisableCoreDumps returns the error of [CheckBroker].
func DisableCoreDumps() error { return CheckBroker() }

// CPUTime returns zeros, which stand for unknown.
func CPUTime() (user, system time.Duration) { return 0, 0 }
