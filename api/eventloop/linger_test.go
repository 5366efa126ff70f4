package eventloop

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

// whenItWaits sends "later" until the loop is about to wait for more, and then does f.
// A turn that the machine has slowed down is over before it comes to that.
func (h *lines) whenItWaits(t *testing.T, c net.Conn, f func()) {
	t.Helper()
	done := false
	h.locked(func() { h.onWait = func() { h.onWait, done = nil, true; f() } })
	for range 1000 {
		send(t, c, "later\n")
		expect(t, c, "later\n")
		over := false
		if h.locked(func() { over = done }); over {
			return
		}
	}
	t.Fatal("the loop never asked whether it can wait")
}

// untilReady returns when a connection has something for the loop, and leaves it there.
func (l *Loop) untilReady() {
	for {
		if _, err := syscall.EpollWait(l.epoll, make([]syscall.EpollEvent, 1), 10_000); err != syscall.EINTR {
			return
		}
	}
}

func TestATurnThatCanWaitSharesItsEndWithWhatComesNext(t *testing.T) {
	h, l, connect := start(t, time.Minute)
	first, second := connect(), connect()
	send(t, second, "here\n")
	expect(t, second, "here\n")
	before := 0
	h.whenItWaits(t, first, func() {
		before = h.ends
		_, _ = io.WriteString(second, "now\n") // expect tells
		l.untilReady()
	})
	expect(t, second, "now\n")
	h.locked(func() {
		if h.ends != before+1 {
			t.Errorf("%d turns", h.ends-before)
		}
	})
}

func TestATurnThatNobodyJoinsEnds(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	h.whenItWaits(t, connect(), func() {})
}

// waits returns how many of some turns wait, when every n-th of those is joined; 0 is none.
func (l *lingerBackoff) waits(turns, n int) (waits int) {
	for range turns {
		if l.shouldWait() {
			l.record(n > 0 && waits%n == 0)
			waits++
		}
	}
	return waits
}

func TestTurnsWaitOnlyWhileThatPays(t *testing.T) {
	const turns = 10_000
	var l lingerBackoff
	f := func(joinedEvery, least, most int) {
		t.Helper()
		if got := l.waits(turns, joinedEvery); got < least || got > most {
			t.Errorf("%d of %d turns wait when one in %d is joined, want %d to %d", got, turns, joinedEvery, least, most)
		}
	}
	f(0, 1, turns/lingerPause)
	f(2, turns-lingerPause, turns)
	f(1, turns, turns)
	f(0, lingerMaxMisses, lingerMaxMisses+turns/lingerPause)
	f(5, 1, turns/20)
}
