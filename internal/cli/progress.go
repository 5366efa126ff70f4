package cli

import (
	"fmt"
	"io"
	"os"
	"time"
)

// isTerminal reports whether somebody sees what is written to w.
func isTerminal(w io.Writer) bool {
	if checked, ok := w.(*checkedWriter); ok {
		w = checked.w
	}
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	st, err := f.Stat()
	return err == nil && st.Mode()&os.ModeCharDevice != 0
}

// progress shows on a terminal how far long work is; it is silent elsewhere.
type progress struct {
	w     io.Writer
	on    bool
	shown time.Time
}

func (c *console) progress() *progress { return &progress{w: c.stderr, on: isTerminal(c.stderr)} }

// say replaces what was shown before, a few times a second at most.
func (p *progress) say(format string, args ...any) {
	if p.on && time.Since(p.shown) > 200*time.Millisecond {
		p.shown = time.Now()
		fmt.Fprint(p.w, "\r\x1b[K", clean(fmt.Sprintf(format, args...))) // only a display of progress
	}
}

// end wipes the line.
func (p *progress) end() {
	if p.on && !p.shown.IsZero() {
		fmt.Fprint(p.w, "\r\x1b[K")
	}
}
