package command

import (
	"io"
	"os"
)

// A Console reads and writes the standard streams of a command. Results go to the standard
// output and explanations to the standard error, with control characters in user data escaped.

// Console holds the environment and the standard streams of one invocation.
// Commands use it instead of package os, so that tests can run them in process.
type Console struct {
	Environ        []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Interactive    bool // a person can answer questions
	Colour         bool // the standard output shows colours

	Width, ErrWidth int // of the terminals of the two outputs, and 0 without one

	Words    []string // the command line as it was given
	Code     int      // the exit code, set by the command that ran
	warnings warnings

	SkipSpaceCheck bool
}

// NewConsole returns the console of a process that reads os.Stdin.
func NewConsole(environ []string, stdout, stderr io.Writer) *Console {
	c := &Console{Environ: environ, Stdin: os.Stdin, Stdout: stdout, Stderr: stderr}
	c.Interactive, c.Colour = canAsk(os.Stdin, stderr), IsTerminal(stdout) && allowsColour(environ)
	c.Width, c.ErrWidth = terminalWidth(stdout), terminalWidth(stderr)
	return c
}
