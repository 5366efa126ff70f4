package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxOpenCalls  = 512      // half of the broker's limit
	maxCallBody   = 64 << 10 // the broker's limit
	maxCallTarget = 8 << 10
	maxFrameBody  = 256 << 10 // the broker's limit
	maxUnsent     = 256 << 10 // more would hold up an ack or a renewal on a slow link
	maxFrameLine  = 64 << 10

	// claimPatience is how long a cancelled pop waits for its response, whose messages would otherwise stay leased.
	claimPatience = time.Second

	// muxIdle is the time without a new call after which a connection is retired, or up to twice as long.
	muxIdle = 10 * time.Second
)

// muxConn is a multiplexed connection. One goroutine writes what the calls have buffered, and another reads.
type muxConn struct {
	socket  io.ReadWriteCloser
	retired atomic.Bool   // it takes no more calls, and closes after the last
	wake    chan struct{} // tells the writer of output
	ended   chan struct{} // closed after err is set
	err     error

	mu      sync.Mutex
	open    map[int]chan *response // by id; nil once nobody waits for the response
	awaited int
	lastID  int
	output  []byte
}

func newMuxConn(socket io.ReadWriteCloser) *muxConn {
	c := &muxConn{
		socket: socket, wake: make(chan struct{}, 1), ended: make(chan struct{}),
		open: map[int]chan *response{},
	}
	go c.write()
	go func() {
		c.err = fmt.Errorf("the multiplexed connection has ended: %w", c.read())
		c.close()
		close(c.ended)
	}()
	return c
}

// call returns neither a response nor an error if the connection does not take the call.
func (c *muxConn) call(ctx context.Context, method, target string, body []byte) (response, error) {
	if err := ctx.Err(); err != nil {
		return response{}, err
	}
	answer := make(chan *response, 1)
	c.mu.Lock()
	if c.retired.Load() || len(c.open) == maxOpenCalls || len(c.output) > maxUnsent {
		c.mu.Unlock()
		return response{}, nil
	}
	c.lastID++
	id := c.lastID
	c.open[id] = answer
	c.awaited++
	c.output = append(fmt.Appendf(c.output, "%d %d %s %s\n", id, len(body), method, target), body...)
	c.mu.Unlock()
	c.wakeWriter()

	var err error
	select {
	case resp := <-answer:
		return *resp, nil
	case <-c.ended:
		err = c.err
	case <-ctx.Done():
		err = ctx.Err()
		c.cancel(id)
		if errors.Is(err, context.Canceled) && strings.HasPrefix(target, api("pop")) {
			if resp := c.awaitClaim(answer); resp != nil {
				return *resp, nil
			}
		}
		c.giveUp(id, errors.Is(err, context.DeadlineExceeded))
	}
	select {
	case resp := <-answer:
		if ctx.Err() == nil || hasClaimed(resp) {
			return *resp, nil
		}
	default:
	}
	return response{}, err
}

func (c *muxConn) cancel(id int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.output = fmt.Appendf(c.output, "%d\n", id)
	c.wakeWriter()
}

// awaitClaim returns the response of a cancelled pop if that has messages.
func (c *muxConn) awaitClaim(answer <-chan *response) *response {
	select {
	case resp := <-answer:
		if hasClaimed(resp) {
			return resp
		}
	case <-c.ended:
	case <-time.After(claimPatience):
	}
	return nil
}

func hasClaimed(resp *response) bool {
	return resp.status == http.StatusOK && resp.header.Get("X-Queen-Empty") == ""
}

// giveUp ends the wait for a call, which stays open until the broker has responded. If it has timed out, the
// connection may be dead.
func (c *muxConn) giveUp(id int, timedOut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[id] == nil {
		return
	}
	c.open[id] = nil
	c.awaited--
	c.retireIf(timedOut)
}

// retireIf also closes a retired connection on which nobody waits. The caller holds mu.
func (c *muxConn) retireIf(condition bool) {
	if condition {
		c.retired.Store(true)
	}
	if c.retired.Load() && c.awaited == 0 {
		go c.close() // TLS writes a last record
	}
}

// hasAbandoned reports whether a call up to an id is given up and still unanswered. The caller holds mu.
func (c *muxConn) hasAbandoned(lastID int) bool {
	for id, answer := range c.open {
		if answer == nil && id <= lastID {
			return true
		}
	}
	return false
}

func (c *muxConn) close() {
	c.retired.Store(true)
	_ = c.socket.Close() //nolint:errcheck // the open calls get the error of the reader
}

func (c *muxConn) wakeWriter() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *muxConn) write() {
	ticks := time.NewTicker(muxIdle)
	defer ticks.Stop()
	var frames []byte
	for seenID, isBusy := -1, false; ; {
		select {
		case <-c.ended:
			return
		case <-ticks.C:
			c.mu.Lock()
			c.retireIf(c.lastID == seenID || c.hasAbandoned(seenID))
			seenID = c.lastID
			c.mu.Unlock()
			continue
		case <-c.wake:
		}
		if isBusy {
			runtime.Gosched() // the callers that were answered together can then share the write
		}
		c.mu.Lock()
		frames, c.output, isBusy = c.output, frames[:0], c.awaited > 1
		c.mu.Unlock()
		if _, err := c.socket.Write(frames); err != nil {
			c.close()
		}
	}
}

// read passes responses to their calls until the connection fails.
func (c *muxConn) read() error {
	in := bufio.NewReaderSize(c.socket, maxFrameLine)
	parts := map[int][]byte{}
	for {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return err
		}
		f, err := parseFrameHead(string(line[:len(line)-1]))
		if err != nil {
			return err
		}
		before := len(parts[f.id])
		body := slices.Grow(parts[f.id], f.length)[:before+f.length]
		if _, err := io.ReadFull(in, body[before:]); err != nil {
			return err
		}
		if f.status == 0 {
			parts[f.id] = body
			continue
		}
		delete(parts, f.id)
		c.finish(f.id, &response{f.header, body, f.status})
	}
}

// finish ends a call. The id 0 stands for the connection.
func (c *muxConn) finish(id int, resp *response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if answer := c.open[id]; answer != nil {
		answer <- resp
		c.awaited--
	}
	delete(c.open, id)
	c.retireIf(id == 0)
}

// frameHead is the first line of a frame of the broker.
type frameHead struct {
	id, length int
	status     int // 0 for a part of a body
	header     http.Header
}

func parseFrameHead(line string) (f frameHead, err error) {
	id, rest, _ := strings.Cut(line, " ")
	length, rest, _ := strings.Cut(rest, " ")
	status, headers, hasHeaders := strings.Cut(rest, " ")
	number := func(text string, least, most int) int {
		n, bad := strconv.Atoi(text)
		if bad != nil || n < least || n > most {
			err = fmt.Errorf("a frame is malformed: %.100q", line)
		}
		return n
	}
	f = frameHead{id: number(id, 0, math.MaxInt), length: number(length, 0, maxFrameBody)}
	if status != "+" {
		f.status = number(status, http.StatusOK, 599)
	}
	var pairs [][2]string
	if err == nil && hasHeaders {
		f.header = http.Header{}
		err = json.Unmarshal([]byte(headers), &pairs)
	}
	for _, pair := range pairs {
		f.header.Add(pair[0], pair[1])
	}
	return f, err
}
