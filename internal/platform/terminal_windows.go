package platform

import (
	"os"

	"golang.org/x/sys/windows"
)

// UseTerminal reports whether f is a terminal that interprets ANSI escape sequences. A Windows
// console does so only on request, which this function makes.
func UseTerminal(f *os.File) bool {
	var mode uint32
	console := windows.Handle(f.Fd())
	return windows.GetConsoleMode(console, &mode) == nil &&
		windows.SetConsoleMode(console, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
