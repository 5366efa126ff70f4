//go:build !linux || portable

package platform

import "os"

// SyncData makes the contents of a file durable. On macOS, [os.File.Sync] uses F_FULLFSYNC, which
// also flushes the drive's cache.
func SyncData(f *os.File) error { return f.Sync() }
