//go:build linux && !portable

package eventloop

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// lines is a Handler for a line protocol. "wait" parks until the test resumes it, "hand" and
// "close" return that Next, "big" gets a large response, and any other line is echoed. A batch
// whose last line is "later" may linger.
type lines struct {
	mu      sync.Mutex
	ends    int
	waiting []*Conn
	ready   map[*Conn]bool
	told    []string // the calls of Answered, Gone, Leave and Closed
	news    chan struct{}
	last    string            // last line of this batch
	hang    chan struct{}     // blocks the commit of a batch whose last line is "hold"
	onWait  func()            // called under mu when the loop learns that it can wait
	onServe func(line string) // called under mu
}

func newLines() *lines { return &lines{ready: map[*Conn]bool{}, news: make(chan struct{}, 1)} }

func (h *lines) tell(format string, args ...any) {
	h.told = append(h.told, fmt.Sprintf(format, args...))
	select {
	case h.news <- struct{}{}:
	default:
	}
}

func (h *lines) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *lines) CanWait() (can bool) {
	h.locked(func() {
		if can = h.last == "later\n"; can && h.onWait != nil {
			h.onWait()
		}
	})
	return can
}

func (h *lines) Commit() (call func() bool, timeout time.Duration) {
	h.locked(func() {
		if hang := h.hang; h.last == "hold\n" && hang != nil {
			call = func() bool {
				<-hang
				return true
			}
		}
		h.last = ""
	})
	return call, time.Millisecond
}

func (h *lines) End() { h.locked(func() { h.ends++ }) }

const bigBytes = 16 << 20

func (h *lines) Serve(c *Conn, in []byte) (int, Next) {
	end := bytes.IndexByte(in, '\n') + 1
	if end == 0 {
		return 0, More
	}
	line, next := string(in[:end]), More
	h.locked(func() {
		h.last = line
		if h.onServe != nil {
			h.onServe(line)
		}
	})
	switch line {
	case "hand\n":
		return 0, Hand
	case "wait\n":
		h.locked(func() {
			h.waiting = append(h.waiting, c)
			h.tell("waits")
		})
		return end, Wait
	case "big\n":
		line = strings.Repeat("x", bigBytes)
	case "hold\n":
		defer c.Hold()
	case "close\n":
		next = Close
	}
	c.Append(func(dst []byte) []byte { return append(dst, line...) })
	return end, next
}

func (h *lines) Resume(c *Conn) (next Next) {
	next = Wait
	h.locked(func() {
		if h.ready[c] {
			next = More
		}
	})
	if next == More {
		c.Append(func(dst []byte) []byte { return append(dst, "waited\n"...) })
	}
	return next
}

func (h *lines) Answered(_ *Conn, written bool) {
	h.locked(func() {
		if !written {
			h.tell("unwritten")
		}
	})
}

func (h *lines) Gone(*Conn) { h.locked(func() { h.tell("gone") }) }

func (h *lines) Leave(_ *Conn, fd int, in, out []byte) {
	_ = syscall.Close(fd)
	h.locked(func() { h.tell("leave %q %v", in, len(out) > 0) })
}

func (h *lines) Closed() { h.locked(func() { h.tell("closed") }) }

// heard waits until the handler has recorded the given call.
func (h *lines) heard(t *testing.T, events string) {
	t.Helper()
	for {
		found := false
		h.locked(func() {
			for _, told := range h.told {
				found = found || told == events
			}
		})
		if found {
			return
		}
		select {
		case <-h.news:
		case <-time.After(10 * time.Second):
			t.Fatalf("never told %q, but %q", events, h.told)
		}
	}
}

// start returns a loop and a way to connect to it.
func start(t *testing.T, idle time.Duration) (*lines, *Loop, func() net.Conn) {
	t.Helper()
	h := newLines()
	l, connect := startWith(t, h, idle)
	return h, l, connect
}

func startWith(t *testing.T, h Handler, idle time.Duration) (*Loop, func() net.Conn) {
	t.Helper()
	l, err := New(h, idle)
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ln.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := l.Close(ctx); err != nil {
			t.Error("closing:", err)
		}
	})
	return l, func() net.Conn {
		client, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		_ = client.SetDeadline(time.Now().Add(20 * time.Second))
		server, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		raw, err := server.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		_ = raw.Control(func(fd uintptr) {
			own, err := syscall.Dup(int(fd))
			if err != nil || !l.Add(own) {
				t.Error("the loop did not take the connection", err)
			}
		})
		return client
	}
}

func send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, c net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("got %q, %v, want %q", got, err, want)
	}
}

func TestPipelinedRequestsAreServedInOrderInOneBatch(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	c := connect()
	text := strings.Repeat("one\ntwo\nthree\n", 50)
	before := 0
	h.locked(func() { before = h.ends })
	send(t, c, text)
	expect(t, c, text)
	h.locked(func() {
		if h.ends > before+2 { // one more batch may have ended empty
			t.Errorf("%d batches", h.ends-before)
		}
	})
}

func TestAPartOfARequestWaitsForTheRest(t *testing.T) {
	_, _, connect := start(t, time.Minute)
	c := connect()
	for _, part := range []string{"a", "bc", "d\ne", "f", "\n"} {
		send(t, c, part)
	}
	expect(t, c, "abcd\nef\n")
}

func TestAParkedRequestResumesWhenItIsWoken(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	c := connect()
	send(t, c, "wait\n")
	h.heard(t, "waits")
	send(t, c, "meanwhile\n") // it is not read yet
	h.locked(func() {
		h.waiting[0].Wake() // a spurious wake-up
		h.ready[h.waiting[0]] = true
		for range 3 {
			h.waiting[0].Wake()
		}
	})
	expect(t, c, "waited\nmeanwhile\n")
	send(t, c, "after\n")
	expect(t, c, "after\n")
}

func TestOneConnectionWakesAnotherWithinItsBatch(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	first, second := connect(), connect()
	for range 100 {
		h.locked(func() { h.told, h.waiting = nil, nil })
		send(t, first, "wait\n")
		h.heard(t, "waits")
		h.locked(func() { h.ready[h.waiting[0]] = true })
		go h.waiting[0].Wake()
		send(t, second, "x\n")
		expect(t, second, "x\n")
		expect(t, first, "waited\n")
		h.locked(func() { clear(h.ready) })
	}
}

func TestAClientThatHangsUpWhileItWaitsIsNoticed(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	c := connect()
	send(t, c, "wait\nahead\n")
	h.heard(t, "waits")
	c.Close()
	h.heard(t, "gone")
	h.heard(t, "closed")
	h.locked(func() { h.waiting[0].Wake() }) // too late, and harmless
}

func TestAHalfClosedClientGetsTheResponsesOfItsBatch(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	for range 50 { // the hang-up is often seen in the same batch as the request
		for _, text := range []string{"a\n", "a\nwait\n"} {
			c := connect()
			h.locked(func() { // holds the loop up
				send(t, c, text)
				_ = c.(*net.TCPConn).CloseWrite()
			})
			if got, err := io.ReadAll(c); string(got) != "a\n" {
				t.Fatalf("sent %q, got %q, %v", text, got, err)
			}
		}
	}
}

func TestAConnectionLeavesWithItsUnconsumedInput(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	c := connect()
	send(t, c, "a\nhand\nrest")
	expect(t, c, "a\n") // the earlier response has been sent
	h.heard(t, `leave "hand\nrest" false`)
}

func TestAHeldConnectionLeavesWithItsResponsesUnsent(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	c := connect()
	send(t, c, "hold\n")
	h.heard(t, `leave "" true`)
	if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestTheLoopGoesOnWhileCommitsHang(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	hang := make(chan struct{})
	other := connect()
	for range 3 {
		h.locked(func() { h.hang, h.told = hang, nil })
		send(t, connect(), "hold\n")
		h.heard(t, `leave "" true`)
		send(t, other, "meanwhile\n")
		expect(t, other, "meanwhile\n")
	}
	close(hang) // the goroutines that return must leave the loop alone
	for range 100 {
		send(t, other, "after\n")
		expect(t, other, "after\n")
	}
}

func TestARequestThatIsCutOffLeaves(t *testing.T) {
	h, _, connect := start(t, time.Hour)
	c := connect()
	send(t, c, "half")
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	h.heard(t, `leave "half" false`)
}

func TestAClientThatDoesNotReadLeaves(t *testing.T) {
	h, _, connect := start(t, time.Minute)
	c := connect()
	send(t, c, "big\nnext\n")
	h.heard(t, `leave "" true`)
	n, _ := io.Copy(io.Discard, c)
	if n == 0 || n >= bigBytes {
		t.Errorf("%d bytes came", n)
	}
}

func TestTheLastResponseIsSentBeforeAConnectionCloses(t *testing.T) {
	_, _, connect := start(t, time.Minute)
	c := connect()
	send(t, c, "a\nclose\nnever\n")
	if got, _ := io.ReadAll(c); string(got) != "a\nclose\n" {
		t.Errorf("got %q", got)
	}
}

func TestIdleConnectionsClose(t *testing.T) {
	h, _, connect := start(t, 50*time.Millisecond)
	quiet, part := connect(), connect()
	send(t, part, "half")
	if got, err := io.ReadAll(quiet); len(got) > 0 || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	h.heard(t, `leave "half" false`)
}

func TestCloseWaitsForParkedRequests(t *testing.T) {
	h, l, connect := start(t, time.Minute)
	waits, idle := connect(), connect()
	send(t, waits, "wait\n")
	h.heard(t, "waits")
	over, cancel := context.WithCancel(context.Background())
	cancel()
	if err := l.Close(over); err != context.Canceled {
		t.Fatalf("closed while an answer waits: %v", err)
	}
	if got, err := io.ReadAll(idle); len(got) > 0 || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if l.Add(-1) {
		t.Error("a closed loop takes connections")
	}
	h.locked(func() { h.ready[h.waiting[0]] = true; h.waiting[0].Wake() })
	if line, _ := bufio.NewReader(waits).ReadString('\n'); line != "waited\n" {
		t.Errorf("got %q", line)
	}
}
