package command

import (
	"fmt"
	"io"
	"time"
)

const eraseLine = "\r\x1b[K"

// Progress is a status line for long operations. It prints only to a terminal.
type Progress struct {
	w     io.Writer
	on    bool
	shown time.Time
}

func (c *Console) Progress() *Progress { return &Progress{w: c.Stderr, on: IsTerminal(c.Stderr)} }

// Update replaces the line, at most five times a second.
func (p *Progress) Update(format string, args ...any) {
	if p.on && time.Since(p.shown) > 200*time.Millisecond {
		p.shown = time.Now()
		fmt.Fprint(p.w, eraseLine, Escape(fmt.Sprintf(format, args...)))
	}
}

// End erases the line.
func (p *Progress) End() {
	if p.on && !p.shown.IsZero() {
		fmt.Fprint(p.w, eraseLine)
	}
}

// During runs work, and shows what it is and how long it has taken once that is noticeable.
func (p *Progress) During(what string, work func()) {
	if !p.on {
		work()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	defer p.End()
	for begin, tick := time.Now(), time.Tick(time.Second); ; {
		select {
		case <-done:
			return
		case <-tick:
			p.Update("%s, %s", what, FormatAge(time.Since(begin).Seconds()))
		}
	}
}
