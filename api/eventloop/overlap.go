package eventloop

import (
	"sync/atomic"
	"time"
)

// longBatch is the time of a batch that shows the loop to be the bottleneck. Overlapping shorter ones would mostly add
// commits.
const longBatch = 2 * batchTime

// overlapped is a long batch. The loop leaves its commit and the writes of its responses to another goroutine, and
// gathers the next batch meanwhile. There is at most one, and it ends before the next batch commits.
type overlapped struct {
	conns    []*Conn
	finished int // how many of them the loop has taken back
	ended    bool
	deadline time.Time // until when the loop waits for the commit

	decided atomic.Bool  // by the end of the commit, or by the deadline
	written atomic.Int64 // how many of conns the goroutine is done with
	done    chan struct{}
}

// overlap starts the commit of the current batch.
func (l *Loop) overlap(call func() bool, timeout time.Duration) {
	o := &overlapped{conns: l.batch, deadline: time.Now().Add(timeout), done: make(chan struct{})}
	l.batch, l.previous = make([]*Conn, 0, len(o.conns)), o
	for _, c := range o.conns {
		c.overlapped = true
	}
	go o.run(call)
}

func (o *overlapped) run(call func() bool) {
	defer close(o.done)
	if ready := call(); !o.decided.CompareAndSwap(false, true) || !ready {
		return
	}
	for _, c := range o.conns {
		c.write()
		o.written.Add(1)
	}
}

// reclaim precedes any use of a connection. One that has its responses need not wait for the others.
func (l *Loop) reclaim(c *Conn) {
	if c.overlapped {
		l.finishPrevious(int(l.previous.written.Load()))
	}
	if c.overlapped {
		l.endPrevious()
	}
}

// endPrevious waits for the overlapped batch, if there is one, and ends it.
func (l *Loop) endPrevious() {
	o := l.previous
	if o == nil {
		return
	}
	began := time.Now()
	select {
	case <-o.done:
	case <-time.After(time.Until(o.deadline)):
		if !o.decided.CompareAndSwap(false, true) {
			<-o.done // its writes do not block
		}
	}
	l.deferral.lastCommit = time.Since(began)
	l.finishPrevious(len(o.conns))
	l.endOnce(o) // it may have no connection
	l.previous = nil
}

// finishPrevious takes back the first n connections of the overlapped batch.
func (l *Loop) finishPrevious(n int) {
	for o := l.previous; o.finished < n; o.finished++ {
		l.endOnce(o)
		c := o.conns[o.finished]
		c.overlapped = false
		l.finish(c)
	}
}

func (l *Loop) endOnce(o *overlapped) {
	if !o.ended {
		o.ended = true
		l.handler.End()
	}
}
