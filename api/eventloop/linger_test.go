//go:build linux && !portable

package eventloop

import (
	"io"
	"net"
	"testing"
	"time"

	"queend/internal/platform"
)

// whenItWaits sends "later" until the loop is about to linger, and then calls f. It retries because
// on a slow machine a batch can end before it lingers.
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

// untilReady returns when a connection has input, without consuming it.
func (l *Loop) untilReady() {
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
		if l.poller.Wait(make([]platform.Event, 1), 10_000) > 0 {
			return
		}
	}
}

func TestALingeringBatchSharesItsEndWithTheNextRequest(t *testing.T) {
	h, l, connect := start(t, time.Minute)
	first, second := connect(), connect()
	send(t, second, "here\n")
	expect(t, second, "here\n")
	before := 0
	h.whenItWaits(t, first, func() {
		before = h.ends
		_, _ = io.WriteString(second, "now\n") //nolint:errcheck // expect fails if this does
		l.untilReady()
	})
	expect(t, second, "now\n")
	h.locked(func() {
		if h.ends != before+1 {
			t.Errorf("%d batches", h.ends-before)
		}
	})
}

func TestALingeringBatchEndsWithoutAnotherRequest(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	h.whenItWaits(t, connect(), func() {})
}

// waits returns how many batches linger if every n-th wait is joined; n = 0 means none is.
func (l *lingerBackoff) waits(batches, n int) (waits int) {
	for range batches {
		if l.shouldWait() {
			l.record(n > 0 && waits%n == 0)
			waits++
		}
	}
	return waits
}

func TestLingerBacksOffAfterUselessWaits(t *testing.T) {
	const batches = 10_000
	var l lingerBackoff
	f := func(joinedEvery, least, most int) {
		t.Helper()
		if got := l.waits(batches, joinedEvery); got < least || got > most {
			t.Errorf("%d of %d batches wait when one in %d is joined, want %d to %d", got, batches, joinedEvery, least, most)
		}
	}
	f(0, 1, batches/lingerPause)
	f(2, batches-lingerPause, batches)
	f(1, batches, batches)
	f(0, lingerMaxMisses, lingerMaxMisses+batches/lingerPause)
	f(5, 1, batches/20)
}
