//go:build linux && !portable

package api

import (
	"bufio"
	"bytes"
	"context"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/api/eventloop"
	"queend/api/internal/data"
	"queend/api/internal/transport"
	"queend/internal/state"
)

// overlapping is the handler of a loop with two requests. The one that comes first is held back until the batch of the
// other has closed, whose commit in turn waits until the held one is served. So the loop must overlap them.
//
// The server's clock shows 0 when the first batch is served, 1 s for the second and the first commit, and 5 s from the
// end of the first batch on.
type overlapping struct {
	*data.Relay
	clock *atomic.Int64

	held          *eventloop.Conn
	input         []byte
	holds, served chan struct{}
	commits       int
}

func (h *overlapping) Serve(c *eventloop.Conn, in []byte) (int, eventloop.Next) {
	if h.held == nil {
		h.held, h.input = c, bytes.Clone(in)
		close(h.holds)
		return len(in), eventloop.Wait
	}
	time.Sleep(10 * time.Millisecond) // which makes the batch a long one
	return h.Relay.Serve(c, in)
}

func (h *overlapping) Resume(c *eventloop.Conn) eventloop.Next {
	defer close(h.served)
	h.clock.Store(state.Second)
	_, next := h.Relay.Serve(c, h.input)
	return next
}

func (h *overlapping) Commit() (func() bool, time.Duration) {
	call, _ := h.Relay.Commit()
	if call == nil {
		return nil, 0
	}
	h.commits++
	if h.commits == 1 {
		h.held.Wake()
	}
	return func() bool { <-h.served; return call() }, 2 * testTimeout // so the clients give up first
}

func (h *overlapping) End() {
	if h.commits > 0 {
		h.clock.Store(5 * state.Second)
	}
	h.Relay.End()
}

// overlapPushes sends the pushes "first" and "second" to such a loop, and returns their connections.
func (h *testServer) overlapPushes(clock *atomic.Int64) (first, second *rawConn) {
	t, s := h.t, h.server
	listener := transport.NewListener(nil, &transport.Slots{Limit: 2}, nil)
	handler := &overlapping{
		Relay: &data.Relay{FastPath: data.NewFastPath(s.core, listener, &s.handed)}, clock: clock,
		holds: make(chan struct{}), served: make(chan struct{}),
	}
	loop, err := eventloop.New(handler, time.Hour)
	assert.NilError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		assert.Check(t, loop.Close(ctx))
	})
	connect := func() *rawConn {
		fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK, 0)
		assert.NilError(t, err)
		file := os.NewFile(uintptr(fds[0]), "client")
		c, err := net.FileConn(file)
		assert.NilError(t, err)
		assert.NilError(t, file.Close())
		t.Cleanup(func() { assert.Check(t, c.Close()) })
		assert.Assert(t, loop.Add(fds[1]))
		return &rawConn{h, c, bufio.NewReader(c)}
	}
	first, second = connect(), connect()
	second.send(pushOf("second", 1))
	<-handler.holds
	first.send(pushOf("first", 1))
	return first, second
}

func (h *testServer) wantTwoPushesThatTook(seconds string) {
	h.t.Helper()
	const series = `queend_request_seconds`
	var metrics string
	h.until("both pushes are recorded", func() bool { // a response may precede the end of its batch
		metrics = h.do("GET", "/metrics/prometheus", "").body
		return strings.Contains(metrics, series+`_count{operation="push"} 2`+"\n")
	})
	_, sum, _ := strings.Cut(metrics, series+`_sum{operation="push"} `)
	sum, _, _ = strings.Cut(sum, "\n")
	assert.Equal(h.t, sum, seconds)
}

func TestEachOverlappedRequestIsTimedUntilItsOwnCommit(t *testing.T) {
	var clock atomic.Int64
	h := served(t, func(c *Config) { c.Now = clock.Load })
	first, second := h.overlapPushes(&clock)
	first.expect(201, `"first"`, `"offset":0`)
	second.expect(201, `"second"`, `"offset":1`)
	h.wantTwoPushesThatTook("5") // from 0 to 1, and from 1 to 5
}

func TestAFollowerFillsItsNextBundleWhileTheLastIsOnItsWay(t *testing.T) {
	var clock, bundles atomic.Int64
	m := newMember(t, func(c *Config) { c.Now = clock.Load })
	bundlingLeader(t, m, func(requests []string) string {
		assert.Check(t, len(requests) == 1)
		assert.Check(t, strings.Contains(requests[0], `"first"`) == (bundles.Add(1) == 1), "the order has changed")
		return echoed(requests)
	})
	eventually(t, "the leader takes bundles", func() bool { return m.server.core.BundlePool() != nil })
	first, second := m.overlapPushes(&clock)
	first.expect(200, `"first"`)
	second.expect(200, `"second"`)
	m.wantTwoPushesThatTook("9") // from 0 and from 1 to 5, because the end of a batch makes its responses
}
