package mux

import (
	"sync"
	"time"
)

// keepIdle is the longest that a finished call is kept for reuse.
const keepIdle = time.Second

// pool keeps the finished calls of a connection with their goroutines. A new goroutine would spend a third of a
// call's time on growing its stack.
type pool struct {
	mu       sync.Mutex
	idle     []*call
	trimming bool // trim is scheduled
	closed   bool
}

// get returns a call of c.
func (p *pool) get(c *conn) (call *call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return newCall(c)
	}
	call, p.idle[last] = p.idle[last], nil
	p.idle = p.idle[:last]
	return call
}

func (p *pool) put(call *call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		close(call.start)
		return
	}
	p.idle = append(p.idle, call)
	if !p.trimming {
		p.trimming = true
		time.AfterFunc(keepIdle, p.trim)
	}
}

// trim ends the goroutines of the idle calls.
func (p *pool) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, call := range p.idle {
		close(call.start)
	}
	p.idle, p.trimming = nil, false
}

// close ends the goroutine of each call as soon as that is idle.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.trim()
}
