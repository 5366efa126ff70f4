package job

import (
	"slices"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// A job can end in many ways, and some of them, such as a purge or its time to live, do not name it. None of them knows
// of runs. Instead, the observers note the runs that a change may have ended, and EndRuns asks for their state.
//
// These notes are derived data. After a start or a change of leader, EndRuns examines every run once.

// endings has the runs that EndRuns must examine.
type endings struct {
	engine *engine.Engine
	state  *state.State

	// Signal receives when a parent or a child may be waiting for EndRuns.
	Signal chan struct{}

	// The state lock guards these.
	noted    []state.RunKey
	queues   []state.QueueKey // whose runs must all be examined
	scanned  bool             // all runs have been, or are being
	activity uint64           // see Service.Activity
	underWay bool             // EndRuns has taken some, and not finished with them

	running sync.Mutex             // is held during EndRuns, guards the rest, and is taken before the state lock
	later   map[state.RunKey]int64 // when the state of a run changes without an event
	soonest int64                  // not after any of those times
}

func newEndings(e *engine.Engine) *endings {
	all := &endings{engine: e, state: e.State, Signal: make(chan struct{}, 1), later: map[state.RunKey]int64{}}
	engine.Notify(all.Signal) // nothing is noted before the first round
	return all
}

// Activity returns a number that changes whenever a job may have become about to wake. No backlog shows that.
func (svc *Service) Activity() (n uint64) {
	svc.engine.Locked(func() { n = svc.Endings.activity })
	return n
}

// TimerAdded counts the timer of a job that is suspended or woken.
func (all *endings) TimerAdded(t *state.Timer) {
	if t.Wakes {
		all.activity++
	}
}

func (all *endings) hasNoted() bool { return len(all.noted) > 0 || all.underWay || !all.scanned }

// note adds a run. Most have no relative that waits, and are left to the next round, which takes many at once.
func (all *endings) note(key state.RunKey) {
	if !all.scanned { // which is always so on a follower
		return
	}
	all.noted = append(all.noted, key)
	all.activity++
	if len(all.Signal) > 0 {
		return
	}
	run, _ := all.state.Run(key)
	if run.HasParent() || run.Children > run.ChildrenEnded {
		engine.Notify(all.Signal)
	}
}

// noteChildren adds the children of a run from a number on.
func (all *endings) noteChildren(parent state.RunKey, from int64) {
	for _, child := range all.state.ChildrenOf(parent, from) {
		all.note(child)
	}
}

// Passed notes the runs of the messages in [from, end).
func (all *endings) Passed(p *state.Partition, from, end queend.Offset) {
	if !all.state.HasPlacedRuns() {
		return
	}
	for key := range all.state.RunsIn(p, from, end) {
		all.note(key)
	}
}

// JobsChanged notes the runs of the jobs that are done, or that may expire once their lease has ended.
func (all *endings) JobsChanged(p *state.Partition, changes []state.JobSpan) {
	for i := 0; i < len(changes) && all.state.HasPlacedRuns(); i++ {
		if changes[i].Done || p.ExpiresFrom(changes[i].First) {
			all.Passed(p, changes[i].First, changes[i].Last+1)
		}
	}
}

// CursorChanged notes the runs that a cursor has passed.
func (all *endings) CursorChanged(p *state.Partition, old, cur *state.Cursor) {
	if !all.state.HasPlacedRuns() {
		return
	}
	var from queend.Offset
	if old != nil {
		from = old.Committed + 1
	}
	if cur == nil {
		all.Passed(p, from, p.End)
		return
	}
	all.Passed(p, from, cur.Committed+1)
	for _, done := range cur.Marks().DoneFrom(0) {
		all.Passed(p, done.First, done.Last+1)
	}
}

// DeadLetterRemoved notes the run that a dead letter has kept, and the parent from which a replay detaches that.
func (all *endings) DeadLetterRemoved(l *state.DeadLetter) {
	run, found := all.state.RunOfLetter(l)
	if !found {
		return
	}
	all.note(run.RunKey)
	if run.HasParent() {
		all.note(run.ParentKey())
	}
}

// Cancelled notes the run of a message that was cancelled.
func (all *endings) Cancelled(key *state.AnnotationKey) {
	q := all.state.Queues[key.Queue]
	if q == nil || !all.state.HasPlacedRuns() {
		return
	}
	if run, found := all.state.RunAt(q, key.At); found {
		all.note(run.RunKey)
	}
}

// Placed notes a child whose new message may expire, and a run that begins after the cancel of its job.
func (all *endings) Placed(run *state.Run) {
	p := all.state.Partitions.Peek(run.At.Partition)
	if p == nil {
		return
	}
	mayEnd := run.HasParent() && p.ExpiresFrom(run.At.Offset)
	if !mayEnd && all.state.HasCancels(p) {
		for g := range p.Queue.ActiveGroups {
			mayEnd = mayEnd || all.state.IsCancelled(p, g, run.At.Offset)
		}
	}
	if mayEnd {
		all.note(run.RunKey)
	}
}

// TimerRemoved notes the run of a timer that has not fired.
func (all *endings) TimerRemoved(key state.Key) {
	if run, found := all.state.RunOfTimer(key); found {
		all.note(run.RunKey)
	}
}

// QueueChanging notes the runs of a queue that may be deleted, or whose groups change.
func (all *endings) QueueChanging(q *state.Queue) {
	if all.scanned && all.state.HasRuns(q.QueueKey) && !slices.Contains(all.queues, q.QueueKey) {
		all.queues = append(all.queues, q.QueueKey)
		engine.Notify(all.Signal)
	}
}
