//go:build !windows

package platform

import (
	"os"

	"golang.org/x/term"
)

// UseTerminal reports whether f is a terminal that interprets ANSI escape sequences.
func UseTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
