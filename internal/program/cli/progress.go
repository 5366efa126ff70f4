package cli

import (
	"fmt"
	"io"
	"time"
)

const eraseLine = "\r\x1b[K"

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
		fmt.Fprint(p.w, eraseLine, escape(fmt.Sprintf(format, args...)))
	}
}

// end erases the line.
func (p *progress) end() {
	if p.on && !p.shown.IsZero() {
		fmt.Fprint(p.w, eraseLine)
	}
}

// during runs work, and shows what it is and how long it has taken once that is noticeable.
func (p *progress) during(what string, work func()) {
	if !p.on {
		work()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	defer p.end()
	for begin, tick := time.Now(), time.Tick(time.Second); ; {
		select {
		case <-done:
			return
		case <-tick:
			p.update("%s, %s", what, formatAge(time.Since(begin).Seconds()))
		}
	}
}
