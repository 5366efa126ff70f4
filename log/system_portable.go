//go:build !linux || portable

package log

import (
	"fmt"
	"os"
)

var errNotLinux = fmt.Errorf("%w by this build, only by the one for Linux", errNoDirect)

// directBuffer returns an error that wraps errNoDirect.
func directBuffer() (buffer []byte, free func(), err error) { return nil, nil, errNotLinux }

// setDirect returns an error that wraps errNoDirect.
func setDirect(*os.File) error { return errNotLinux }

// writeDirect returns an error that wraps errNoDirect.
func writeDirect(*os.File, []byte, int64) error { return errNotLinux }

// SyncData makes the contents of a file durable. On macOS, [os.File.Sync] uses F_FULLFSYNC, which
// also flushes the drive's cache.
func SyncData(f *os.File) error { return f.Sync() }
