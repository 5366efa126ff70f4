package transport

import (
	"bufio"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"
)

// The code in forward*.go passes HTTP requests from a member of a cluster to its leader. It keeps the
// connections to one leader and makes exchanges on them, for one request or a bundle of many. It never
// repeats a request: its results say whether the request may have arrived, and the caller decides (CL17).

const (
	// ForwardGrace is how long an exchange may still take after its leader has been replaced, or after it
	// has been interrupted. A leader that hands over answers well within it.
	ForwardGrace = time.Second

	// maxIdle and maxIdleTime bound the unused connections. The time is well below the leader's own
	// limit, so that the leader does not close a connection just as it is used again.
	maxIdle     = 1024
	maxIdleTime = time.Minute
)

// ErrNoSlot means that the process may not open another connection.
var ErrNoSlot = errors.New("too many connections")

// LeaderPool holds the connections to the leader of one term. It is safe for concurrent use.
type LeaderPool struct {
	dial  func(context.Context) (net.Conn, error)
	slots *Slots

	current context.Context // ends with Retire
	retire  context.CancelFunc
	usable  context.Context // ends ForwardGrace later, and closes every connection
	cutOff  context.CancelFunc

	noBundles atomic.Bool // the leader disagrees on tenancy

	mu   sync.Mutex
	idle []*conn // the longest unused first
}

// NewLeaderPool returns an empty pool. The caller must call Retire.
func NewLeaderPool(dial func(context.Context) (net.Conn, error), slots *Slots) *LeaderPool {
	p := &LeaderPool{dial: dial, slots: slots}
	p.current, p.retire = context.WithCancel(context.Background())
	p.usable, p.cutOff = context.WithCancel(context.Background())
	return p
}

// Retire refuses further exchanges, and ends the running ones after ForwardGrace. Responses that are
// already being streamed go on.
func (p *LeaderPool) Retire() {
	p.retire()
	time.AfterFunc(ForwardGrace, p.cutOff)
}

// conn is a connection to the leader. One exchange uses it at a time.
type conn struct {
	net.Conn
	in      *bufio.Reader
	head    fasthttp.ResponseHeader
	used    time.Time   // when it became idle
	close   func()      // may be called more than once, from any goroutine
	unwatch func() bool // keeps the pool from closing it

	leaderTenancy *bool // whether the leader reads the tenant; nil until it has been asked
}

// get returns an idle connection that the leader has not closed, or dials one until the deadline.
func (p *LeaderPool) get(deadline time.Time) (*conn, error) {
	if err := p.current.Err(); err != nil {
		return nil, errors.New("it has been replaced")
	}
	for c := p.pop(); c != nil; c = p.pop() {
		if time.Since(c.used) < maxIdleTime && Silent(c.Conn) {
			return c, nil
		}
		c.discard()
	}
	if !p.slots.Take() {
		return nil, ErrNoSlot
	}
	ctx, cancel := context.WithDeadline(p.current, deadline)
	defer cancel()
	dialed, err := p.dial(ctx)
	if err != nil {
		p.slots.Free()
		return nil, err
	}
	c := &conn{Conn: dialed, in: bufio.NewReader(dialed)}
	c.head.SetNoDefaultContentType(true)
	c.close = sync.OnceFunc(func() {
		Abort(dialed)
		p.slots.Free()
	})
	p.watch(c)
	return c, nil
}

func (p *LeaderPool) watch(c *conn) { c.unwatch = context.AfterFunc(p.usable, c.close) }

func (p *LeaderPool) pop() (c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		c, p.idle[last], p.idle = p.idle[last], nil, p.idle[:last]
	}
	return c
}

// put keeps a connection whose response has been read to its end.
func (p *LeaderPool) put(c *conn) {
	if c.head.ConnectionClose() || c.in.Buffered() > 0 {
		c.discard()
		return
	}
	c.used = time.Now()
	var surplus *conn
	p.mu.Lock()
	p.idle = append(p.idle, c)
	if len(p.idle) > maxIdle || c.used.Sub(p.idle[0].used) > maxIdleTime {
		surplus = p.idle[0]
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	p.mu.Unlock()
	if surplus != nil {
		surplus.discard()
	}
}

func (c *conn) discard() {
	c.unwatch()
	c.close()
}
