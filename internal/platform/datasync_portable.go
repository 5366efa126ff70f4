//go:build !linux || portable

package platform

import "os"

// SyncData makes the contents of a file durable. On macOS, [os.File.Sync] uses F_FULLFSYNC, which
// also flushes the drive's cache.
func SyncData(f *os.File) error { return f.Sync() }

// WriteBack does nothing. The final sync of the file writes all of it, and reports every error.
func WriteBack(f *os.File, from, length int64) error { return nil }
