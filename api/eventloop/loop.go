// Package eventloop serves many TCP connections on one goroutine. It knows no protocol: a Handler
// turns input into responses. The loop works in batches: it serves all available input, lets the
// handler commit once, and then sends all responses.
//
// A goroutine per connection costs two context switches and twice the system calls per request, and
// a commit on another goroutine two more switches. For small requests that is most of the CPU time.
// Large requests are better left to goroutines, which decode them in parallel.
//
// The loop is built on epoll, so it works only on Linux. The package compiles on every system.
//
// # Design
//
//   - A busy loop gathers the next batch while another goroutine commits and answers the last (overlap.go).
//   - An overloaded event loop serves pushes last, and for a limited time in each batch (deferral.go). Producers then
//     slow down in turn, instead of building a backlog that must be read from disk.
package eventloop

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"queend/internal/platform"
)

// Handler implements the protocol. Its methods are called one at a time, on the goroutine that runs
// the loop.
type Handler interface {
	// Serve handles the unconsumed input of c, which is valid only during the call. It returns the
	// number of bytes consumed and the next step. It should not return Wait while c has responses:
	// if those cannot be sent at once, c is handed off and is never resumed.
	Serve(c *Conn, in []byte) (used int, next Next)
	// Resume continues a request for which Serve or Resume returned Wait, after a call of c.Wake.
	Resume(c *Conn) Next
	// CanWait reports whether the batch has responses and all of them may be delayed by a
	// millisecond. The loop may then linger for an urgent request, so that they share one End.
	CanWait() bool
	// Commit closes a batch. It returns a call that may block for long, such as an fsync, or nil if the batch needs
	// none, and how long the loop waits for it. The call reports whether the responses may be sent as they are. Other
	// methods may run meanwhile, so it must share no other state with the handler.
	Commit() (call func() (ready bool), timeout time.Duration)
	// End follows each Commit before the next, when the call has returned or timed out. Requests of the next batch may
	// be served in between. Unless the call has reported them ready, no response is sent before End, which may add
	// some or call Hold.
	End()
	// Answered reports whether the kernel accepted c's responses. If not, the client has gone.
	Answered(c *Conn, written bool)
	// Gone is called if the client hangs up during a Wait. If it appends the response, the loop
	// continues with the client's remaining input; otherwise it closes the connection.
	Gone(c *Conn)
	// Leave takes over a connection after Hand or Hold, or when its client does not read. It
	// receives the socket, the unconsumed input and the unsent output, for which Answered is not
	// called. out is empty but not nil if a Stream holds all of that. The handler may keep both slices.
	Leave(c *Conn, fd int, in, out []byte)
	// Closed is called for each connection that the loop closes, but not for one passed to Leave.
	Closed()
}

// Next tells the loop how to continue with a connection.
type Next uint8

// The values of Next.
const (
	_     Next = iota
	More       // serve the next request, or wait for the rest of this one
	Wait       // the response comes later; read nothing until then
	Hand       // the loop cannot serve the connection; pass it to Leave
	Close      // close the connection once its responses are sent
)

const (
	// readBytes is the most that is read from a connection at once.
	readBytes = 128 << 10
	// maxEvents (per epoll_wait) and batchTime bound the work before responses are sent.
	maxEvents = 256
	batchTime = time.Millisecond
	// yieldTime is half of the time slice of a goroutine.
	yieldTime = 5 * time.Millisecond
	// sweeps is how many times per idle timeout the loop looks for inactive connections. An
	// incomplete request is handed off after one to two of these intervals.
	sweeps = 32
)

// Loop serves connections until Close. Its methods are safe for concurrent use. The fields under mu
// pass work to the loop; those after them belong to the one goroutine that runs it, which changes
// when a commit is slow (see commit).
type Loop struct {
	handler        Handler
	poller         *platform.Poller
	idle           time.Duration // an idle connection is closed after this time
	partialTimeout time.Duration // an incomplete request is handed off after this time
	done           chan struct{} // closed when the loop has ended
	asleep         atomic.Bool

	watchdog *time.Timer   // calls takeOver
	blocked  atomic.Uint64 // number of the running commit, or 0

	mu      sync.Mutex
	arrived []*Conn // from Add
	woken   []*Conn // to be resumed
	closing bool

	conns    map[int32]*Conn // by socket
	batch    []*Conn         // connections with output to send, or to hand off or close
	previous *overlapped     // the batch before, or nil if it has ended
	buffer   []byte          // for input
	buffers  bufferPool      // for output
	now      time.Time       // read once for each round of events
	swept    time.Time
	yielded  time.Time
	draining bool // the loop has seen closing
	linger   lingerBackoff
	deferral deferral
	commits  uint64 // number of the last commit
}

// New starts a loop. Connections without a request are closed after idle. On a system without
// epoll, the error wraps [errors.ErrUnsupported].
func New(h Handler, idle time.Duration) (*Loop, error) {
	l := &Loop{handler: h, idle: idle, partialTimeout: max(idle/sweeps, time.Millisecond), done: make(chan struct{}), conns: map[int32]*Conn{}, buffer: make([]byte, readBytes)}
	var err error
	if l.poller, err = platform.NewPoller(); err != nil {
		return nil, err
	}
	l.watchdog = time.AfterFunc(idle, l.takeOver)
	l.swept = time.Now()
	go l.run()
	return l, nil
}

// Add gives the loop sole ownership of a non-blocking socket. If the loop is closed, it returns
// false and the caller keeps the socket.
func (l *Loop) Add(fd int) bool { return l.AddStream(fd, nil) }

// AddStream is Add for a socket that is read and written through s, unless that is nil.
func (l *Loop) AddStream(fd int, s Stream) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing {
		return false
	}
	l.arrived = append(l.arrived, &Conn{loop: l, fd: fd, stream: s})
	l.notify()
	return true
}

// Close waits for parked requests, closes every connection and stops the loop. It returns ctx's
// error if ctx ends first. The handler must make sure that parked requests are resumed.
func (l *Loop) Close(ctx context.Context) error {
	l.mu.Lock()
	l.closing = true
	l.notify()
	l.mu.Unlock()
	select {
	case <-l.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// notify wakes the loop if it is asleep. The caller holds mu.
func (l *Loop) notify() {
	if l.asleep.CompareAndSwap(true, false) {
		l.poller.Wake()
	}
}

func (l *Loop) run() {
	var ready [maxEvents]platform.Event
	for !l.drained() {
		n := l.wait(ready[:], l.untilSweep())
		waited, isLong := l.gather(ready[:n])
		if waited {
			l.linger.record(!l.handler.CanWait())
		}
		l.endPrevious()
		l.sweep()
		switch call, timeout := l.handler.Commit(); {
		case call != nil && isLong && !waited:
			l.overlap(call, timeout)
		case call != nil && !l.commit(call, timeout):
			return
		default:
			l.deferral.lastCommit = time.Since(l.now)
			l.endBatch()
		}
		l.yield()
	}
	for _, c := range l.conns {
		l.drop(c)
	}
	l.watchdog.Stop()
	l.poller.Close()
	close(l.done)
}

// yield passes through the Go scheduler now and then, which system calls alone never do. The runtime
// preempts a goroutine that has not done so for 10 ms, and if that finds it in a system call, the
// runtime's monitor thread goes back to waking every 20 microseconds.
func (l *Loop) yield() {
	if l.now.Sub(l.yielded) >= yieldTime {
		l.yielded = l.now
		runtime.Gosched()
	}
}

// drained closes idle connections after Close was called, and reports whether none is left.
func (l *Loop) drained() bool {
	l.mu.Lock()
	l.draining = l.closing && len(l.arrived) == 0
	l.mu.Unlock()
	if !l.draining {
		return false
	}
	l.endPrevious()
	for _, c := range l.conns {
		switch {
		case c.waiting:
		case len(c.in) > 0:
			l.handOff(c, c.in, nil) // a request that has begun still gets its response
		default:
			l.drop(c)
		}
	}
	return len(l.conns) == 0
}

// untilSweep returns how long the loop may sleep in milliseconds, or -1 for no limit.
func (l *Loop) untilSweep() int {
	if len(l.conns) == 0 {
		return -1
	}
	return int(l.partialTimeout.Milliseconds())
}

// wait sleeps until there is work or timeout milliseconds have passed. It returns the number of
// events.
func (l *Loop) wait(ready []platform.Event, timeout int) int {
	l.asleep.Store(true)
	defer l.asleep.Store(false)
	l.mu.Lock()
	fresh := len(l.arrived) > 0 || len(l.woken) > 0 || l.closing && !l.draining
	l.mu.Unlock()
	if fresh || l.previous != nil {
		return 0
	}
	return l.poller.Wait(ready, timeout)
}

// endBatch ends the batch and sends all its responses.
func (l *Loop) endBatch() {
	l.handler.End()
	for _, c := range l.batch {
		l.finish(c)
	}
	clear(l.batch)
	l.batch = l.batch[:0]
}

// gather serves the ready connections, and those that become ready within batchTime, as one batch.
// It reports whether it lingered for more, and whether it has taken a longBatch.
func (l *Loop) gather(ready []platform.Event) (waited, isLong bool) {
	l.now = time.Now()
	for began := l.now; ; {
		for i := range ready {
			if c := l.conns[ready[i].Fd]; c != nil && !l.deferral.keep(c, l.now) {
				l.handleEvent(c, ready[i].Events)
			}
		}
		l.serveDeferred()
		again := l.admit()
		l.now = time.Now()
		if took := l.now.Sub(began); took >= batchTime {
			return waited, took >= longBatch
		}
		n := l.poller.Wait(ready[:cap(ready)], 0)
		switch {
		case n > 0 || again:
		case l.previous != nil: // its clients will have more
			l.endPrevious()
			began = began.Add(l.deferral.lastCommit)
		default:
			if !l.handler.CanWait() || !waited && !l.linger.shouldWait() {
				return waited, false
			}
			n, waited = l.wait(ready[:cap(ready)], int(batchTime.Milliseconds())), true
		}
		ready = ready[:n]
	}
}

// admit registers new connections and resumes woken ones. It reports whether any was woken.
func (l *Loop) admit() bool {
	l.mu.Lock()
	arrived, woken := l.arrived, l.woken
	l.arrived, l.woken = nil, nil
	for _, c := range woken {
		c.woken = false
	}
	l.mu.Unlock()
	for _, c := range arrived {
		c.lastActive = l.now
		l.conns[int32(c.fd)] = c
		if err := l.poller.Add(c.fd, listening); err != nil {
			l.drop(c)
		} else if c.stream != nil {
			l.read(c) // the stream may have read ahead for its previous owner
		}
	}
	for _, c := range woken {
		l.reclaim(c)
		if c.waiting && !c.closed {
			l.resume(c)
		}
	}
	return len(woken) > 0
}

// sweep closes idle connections and hands off those with a stalled request.
func (l *Loop) sweep() {
	now := time.Now()
	if now.Sub(l.swept) < l.partialTimeout {
		return
	}
	l.swept = now
	for _, c := range l.conns {
		switch quiet := now.Sub(c.lastActive); {
		case c.waiting, c.listed:
		case len(c.in) > 0 && quiet >= l.partialTimeout:
			l.handOff(c, c.in, nil) // the new owner enforces the read timeout
		case quiet >= l.idle:
			l.drop(c)
		}
	}
}
