//go:build !windows

package platform

import "os"

// UseTerminal reports whether f is a terminal that interprets ANSI escape sequences.
func UseTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
