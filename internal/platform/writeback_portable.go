//go:build !linux || portable

package platform

import "os"

// WriteBack does nothing. The final sync of the file writes all of it, and reports every error.
func WriteBack(f *os.File, from, length int64) error { return nil }
