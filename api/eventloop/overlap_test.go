//go:build linux && !portable

package eventloop

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// gated is a Handler whose batches with the line "slow" use up their time, and commit when the test says so.
type gated struct {
	*lines
	timeout time.Duration
	results chan bool

	batch, closed []*Conn // with that line
	durable       chan bool
}

func (h *gated) Serve(c *Conn, in []byte) (int, Next) {
	used, next := h.lines.Serve(c, in)
	h.locked(func() { h.tell("served %q", in[:used]) })
	if string(in[:used]) == "slow\n" {
		h.batch = append(h.batch, c)
		time.Sleep(5 * batchTime)
	}
	return used, next
}

func (h *gated) Commit() (call func() bool, timeout time.Duration) {
	durable := make(chan bool, 1)
	h.closed, h.batch, h.durable = h.batch, nil, durable
	if len(h.closed) == 0 {
		return nil, 0
	}
	return func() bool {
		ok := <-h.results
		durable <- ok
		return ok
	}, h.timeout
}

func (h *gated) End() {
	if len(h.durable) == 0 || !<-h.durable {
		for _, c := range h.closed {
			c.Hold()
		}
	}
}

func startGated(t *testing.T, timeout time.Duration) (*gated, func() net.Conn) {
	h := &gated{lines: newLines(), timeout: timeout, results: make(chan bool)}
	_, connect := startWith(t, h, time.Minute)
	t.Cleanup(func() { close(h.results) })
	return h, connect
}

func expectNothingYet(t *testing.T, c net.Conn) {
	t.Helper()
	assert.NilError(t, c.SetReadDeadline(time.Now().Add(20*time.Millisecond)))
	_, err := c.Read(make([]byte, 1))
	assert.ErrorIs(t, err, os.ErrDeadlineExceeded)
	assert.NilError(t, c.SetReadDeadline(time.Now().Add(20*time.Second)))
}

// connected returns a connection that the loop has served.
func connected(t *testing.T, connect func() net.Conn) net.Conn {
	c := connect()
	send(t, c, "hello\n")
	expect(t, c, "hello\n")
	return c
}

func TestABusyLoopServesTheNextBatchDuringACommitButAnswersInOrder(t *testing.T) {
	h, connect := startGated(t, time.Minute)
	first, second := connected(t, connect), connected(t, connect)
	h.locked(func() {
		h.onServe = func(line string) { // so that it arrives during the first batch
			if line == "slow\n" {
				send(t, second, "next\n")
			}
		}
	})
	send(t, first, "slow\n")
	h.heard(t, `served "next\n"`)
	send(t, first, "pipelined\n")
	expectNothingYet(t, first)
	expectNothingYet(t, second)
	h.results <- true
	expect(t, first, "slow\npipelined\n")
	expect(t, second, "next\n")
}

func TestAnOverlappedBatchIsNotAnsweredUnlessItsCommitSucceedsInTime(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		timeout := time.Minute
		if hangs {
			timeout = time.Millisecond
		}
		h, connect := startGated(t, timeout)
		c := connected(t, connect)
		send(t, c, "slow\n")
		if !hangs {
			h.results <- false
		}
		h.heard(t, `leave "" true`)
		connected(t, connect)
		if hangs {
			h.results <- true // too late
		}
		got, err := io.ReadAll(c)
		assert.NilError(t, err)
		assert.Equal(t, string(got), "")
	}
}

func TestEveryResponseIsSentOnceWhileBatchesOverlap(t *testing.T) {
	h, connect := startGated(t, time.Minute)
	var clients sync.WaitGroup
	for n := range uint64(8) {
		c, rnd := connect(), rand.New(rand.NewPCG(n, 1))
		clients.Go(func() {
			for i := range 60 {
				text := fmt.Sprintln(n, i)
				if rnd.IntN(8) == 0 {
					text += "slow\n"
				}
				got := make([]byte, len(text))
				_, writeErr := io.WriteString(c, text)
				_, readErr := io.ReadFull(c, got)
				if err := errors.Join(writeErr, readErr); err != nil || string(got) != text {
					t.Errorf("got %q, %v, want %q", got, err, text)
					return
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { clients.Wait(); close(done) }()
	for {
		select {
		case h.results <- true:
		case <-done:
			return
		}
	}
}
