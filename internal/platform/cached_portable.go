//go:build !linux || portable

package platform

import "os"

// ReadCached reports false, because the system cannot tell whether a read would wait for the disk.
func ReadCached(f *os.File, b []byte, at int64) bool { return false }
