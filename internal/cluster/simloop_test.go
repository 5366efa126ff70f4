package cluster

import (
	"container/heap"
	"context"
	"fmt"
	"hash"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"queend/test/limits"
)

// sim is a cluster with its network, disks, clocks and clients. It runs events in the order of a
// simulated time, and takes every decision from one source of random numbers.
type sim struct {
	t        *testing.T
	seed     uint64
	random   *rand.Rand
	scripted bool   // brokers write no traffic history, so the log has only the records of the script
	root     string // holds the directories of the members
	now      time.Duration
	events   simEvents
	serial   uint64 // orders the events of one instant
	failure  string // the first one

	current *simTask     // the task that is running, or nil
	tasks   int          // that have not ended
	awaited []*simBroker // those for whose log a task waits

	members    []*simMember
	maxDrift   float64    // of the clocks of new ones
	machines   int        // that have had an address of their own
	removing   *simMember // by the operator
	network    simNetwork
	ledger     simLedger
	leases     simLeases
	permits    []*simPermit
	claims     []limits.Claim // of simLimited
	priorities simOptions
	receipts   simReceipts
	jobs       []*simJobRecord
	followed   []*simFollowedJob
	workflows  []*simWorkflow
	filtered   map[string]bool // the transaction ids that simFiltered has received
	timers     []*simTimer
	digests    simDigests
	causes     simCauses
	bucket     *simBucket // nil in most runs

	history hash.Hash64
	printed bool // the trace is printed as well as hashed
	reached map[string]int

	customers simCustomers
}

type simEvent struct {
	at     time.Duration
	serial uint64
	run    func()
}

// simEvents is a heap.Interface.
type simEvents []*simEvent

func (e simEvents) Len() int      { return len(e) }
func (e simEvents) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *simEvents) Push(x any)   { *e = append(*e, x.(*simEvent)) }

func (e simEvents) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].serial < e[j].serial
}

func (e *simEvents) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

// after schedules an event.
func (s *sim) after(d time.Duration, run func()) {
	s.serial++
	heap.Push(&s.events, &simEvent{at: s.now + d, serial: s.serial, run: run})
}

// step runs the next event.
func (s *sim) step() {
	e := heap.Pop(&s.events).(*simEvent)
	s.now = max(s.now, e.at)
	e.run()
	s.checkCauses()
	s.awaited = slices.DeleteFunc(s.awaited, func(b *simBroker) bool {
		s.wakeIfChanged(b)
		return len(b.waiting) == 0
	})
}

// runUntil runs events until a condition holds, and reports whether that was within a limit. It ends
// the test after a failure.
func (s *sim) runUntil(limit time.Duration, holds func() bool) bool {
	over := false
	s.after(limit, func() { over = true })
	for s.failure == "" && !over && !holds() {
		s.step()
	}
	if s.failure != "" {
		s.t.FailNow()
	}
	return !over
}

func (s *sim) runFor(d time.Duration) { s.runUntil(d, func() bool { return false }) }

// await is runUntil for a condition that must come true.
func (s *sim) await(limit time.Duration, what string, holds func() bool) {
	s.require(s.runUntil(limit, holds), "it took more than %v until %s", limit, what)
}

// check records a failure unless ok. Events and tasks may call it.
func (s *sim) check(ok bool, format string, args ...any) bool {
	if !ok && s.failure == "" {
		s.failure = fmt.Sprintf(format, args...)
		s.t.Errorf("violation at %v: %s", s.now, s.failure)
	}
	return ok
}

// require is check for the test's own goroutine, which it ends after any failure.
func (s *sim) require(ok bool, format string, args ...any) {
	if s.check(ok, format, args...); s.failure != "" {
		s.t.FailNow()
	}
}

func (s *sim) checkNoError(err error, what string) bool {
	return s.check(err == nil, "%s: %v", what, err)
}

// catchPanic must be deferred.
func (s *sim) catchPanic() {
	if r := recover(); r != nil {
		s.check(false, "panic: %v\n%s", r, debug.Stack())
	}
}

// trace adds a line to the history.
func (s *sim) trace(format string, args ...any) {
	line := fmt.Appendf(nil, format, args...)
	s.history.Write(line)
	if s.printed {
		fmt.Printf("%12.6f %s\n", s.now.Seconds(), line)
	}
}

func (s *sim) reach(what string) { s.reached[what]++ }

func (s *sim) chance(p float64) bool { return s.random.Float64() < p }

func (s *sim) between(low, high time.Duration) time.Duration {
	return (low + time.Duration(s.random.Int64N(int64(high-low)+1))).Truncate(time.Microsecond)
}

func simPick[T any](s *sim, from []T) T { return from[s.random.IntN(len(from))] }

// simTask is a goroutine for calls that block. It runs only within resume, so at most one runs at a
// time, and never beside an event.
type simTask struct {
	wake     chan struct{} // closed to let it continue; nil once it has ended
	sleeping bool
	broker   *simBroker // the one that it is calling, or nil
}

// spawn starts a task with the next event.
func (s *sim) spawn(work func()) *simTask {
	t := &simTask{wake: make(chan struct{})}
	s.tasks++
	go func(start chan struct{}) {
		defer func() { t.wake, s.tasks = nil, s.tasks-1 }()
		defer s.catchPanic()
		<-start
		work()
	}(t.wake)
	s.resumeAfter(t, 0)
	return t
}

// resumeAfter schedules the end of a task's current wait. A task in a paused process waits on.
func (s *sim) resumeAfter(t *simTask, d time.Duration) {
	wake := t.wake
	s.after(d, func() {
		switch {
		case t.wake != wake: // something else has ended the wait
		case t.broker != nil && t.broker.process.paused():
			s.resumeAfter(t, t.broker.process.pausedUntil-s.now)
		default:
			s.resume(t)
		}
	})
}

// sleep suspends the current task.
func (s *sim) sleep(d time.Duration) {
	t, wake := s.current, make(chan struct{})
	t.wake, t.sleeping = wake, true
	s.resumeAfter(t, d)
	<-wake
}

// resume runs a task until it ends, sleeps, or waits for a replicated log.
//
// All who wait for a log would wake at once, and run beside the core that woke them. So the task
// keeps the channel that it waits on to itself, and the stream is given a new one. When the stream
// closes that, wakeIfChanged resumes the tasks one by one.
func (s *sim) resume(t *simTask) {
	if b := t.broker; b != nil {
		b.waiting = slices.DeleteFunc(b.waiting, func(other *simTask) bool { return other == t })
	}
	s.current, t.sleeping = t, false
	close(t.wake)
	synctest.Wait()
	if s.current = nil; t.wake == nil || t.sleeping {
		return
	}
	b := t.broker
	s.wakeIfChanged(b)
	b.stream.mu.Lock()
	defer b.stream.mu.Unlock()
	b.watched = make(chan struct{})
	t.wake, b.stream.changed = b.stream.changed, b.watched
	if b.waiting = append(b.waiting, t); !slices.Contains(s.awaited, b) {
		s.awaited = append(s.awaited, b)
	}
}

func (s *sim) wakeIfChanged(b *simBroker) {
	select {
	case <-b.watched:
		for _, t := range b.waiting {
			s.resumeAfter(t, b.process.scheduling())
		}
		b.waiting = nil
	default:
	}
}

// simContext has a deadline in simulated time. It has no channel, because only resume may wake a task.
type simContext struct {
	context.Context
	sim      *sim
	deadline time.Duration
}

// withTimeout returns a context for the current task.
func (s *sim) withTimeout(d time.Duration) context.Context {
	t := s.current
	s.after(d, func() {
		if t.wake != nil && !t.sleeping {
			s.resumeAfter(t, 0)
		}
	})
	return &simContext{context.Background(), s, s.now + d}
}

func (c *simContext) Err() error {
	if c.sim.now >= c.deadline {
		return context.DeadlineExceeded
	}
	return nil
}

// Done lets a pop poll for the end of another pop's read, which waits for the log after a redrive. It also ends
// the wait of an erasure for another. Neither the log nor the time ends these, so two tasks would run side by side.
func (c *simContext) Done() <-chan struct{} {
	pc, _, _, _ := runtime.Caller(1)
	switch name := runtime.FuncForPC(pc).Name(); {
	case strings.HasSuffix(name, "(*popReader).read"):
		c.sim.sleep(time.Millisecond)
	case !strings.HasSuffix(name, "erase.(*Service).begin"):
		return nil
	}
	over := make(chan struct{})
	close(over)
	return over
}
