package cli

import (
	"fmt"
	"io"
	"os"
	"time"

	"queend/internal/platform"
)

// isTerminal reports whether w writes to a terminal.
func isTerminal(w io.Writer) bool {
	if checked, ok := w.(*checkedWriter); ok {
		w = checked.w
	}
	f, ok := w.(*os.File)
	return ok && platform.UseTerminal(f)
}

// progress is a status line for long operations. It prints only to a terminal.
type progress struct {
	w     io.Writer
	on    bool
	shown time.Time
}

func (c *console) progress() *progress { return &progress{w: c.stderr, on: isTerminal(c.stderr)} }

// update replaces the line, at most five times a second.
func (p *progress) update(format string, args ...any) {
	if p.on && time.Since(p.shown) > 200*time.Millisecond {
		p.shown = time.Now()
		fmt.Fprint(p.w, "\r\x1b[K", escape(fmt.Sprintf(format, args...)))
	}
}

// end erases the line.
func (p *progress) end() {
	if p.on && !p.shown.IsZero() {
		fmt.Fprint(p.w, "\r\x1b[K")
	}
}
