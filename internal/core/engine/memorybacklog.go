package engine

import (
	"fmt"

	"queend/internal/core/state"
)

// A limit of a queue, and the scheduler of a group, keep an entry and an object for each partition with a backlog. One
// small event can give millions of packed partitions such entries, and every start would build them again. The checks
// here refuse it if they would not fit (A20). Their callers hold the lock.
const (
	trackedBytes = 800  // of one such partition
	fewTracked   = 4096 // this many are always allowed
	trackedProbe = 256  // how many partitions an estimate examines
)

func isScheduled(q *state.Queue, group string) bool {
	return q.Options.Scheduled() || q.Flows[group] != nil
}

// AddGroupSet adds an event to a record, and returns the result of CheckGroupSet. After an error the record must be
// dropped.
func (e *Engine) AddGroupSet(rec *state.Record, ev *state.GroupSet) error {
	rec.Add(ev)
	return e.CheckGroupSet(ev)
}

// CheckGroupSet checks an event that registers, activates or changes a group.
func (e *Engine) CheckGroupSet(ev *state.GroupSet) error {
	q := e.State.Queues[ev.Queue]
	if q == nil || !ev.Popped {
		return nil
	}
	g := ev.Preview()
	return e.checkGain(q, ev.Name, func(p *state.Partition) bool {
		return p.Cursors.Find(g.ID) == nil && p.LastPush >= g.SeedFor(p)
	})
}

// CheckSeek checks that a group can be given the messages of all partitions since a time.
func (e *Engine) CheckSeek(q *state.Queue, group string, since int64) error {
	return e.checkGain(q, group, func(p *state.Partition) bool { return p.LastPush >= since })
}

func (e *Engine) checkGain(q *state.Queue, group string, gains func(*state.Partition) bool) error {
	switch {
	case isScheduled(q, group):
		return e.checkTracked(q, 1, gains)
	case q.Options.Limited(): // it tracks the unfinished ones already
		return e.checkTracked(q, 1, func(p *state.Partition) bool { return gains(p) && p.Finished() })
	}
	return nil
}

// CheckGroupGone checks the deletion of a group. Without any, a limit counts all retained messages.
func (e *Engine) CheckGroupGone(g *state.Group) error {
	if !g.Popped || !g.Queue.Options.Limited() {
		return nil
	}
	for other := range g.Queue.ActiveGroups {
		if other != g {
			return nil
		}
	}
	return e.checkTracked(g.Queue, 1, (*state.Partition).Finished)
}

// CheckNewFlow checks a flow policy for a group.
func (e *Engine) CheckNewFlow(q *state.Queue, group string) error {
	if g := q.Groups[group]; g == nil || !g.Popped || isScheduled(q, group) {
		return nil
	}
	return e.checkTracked(q, 1, unfinished)
}

// CheckQueueSet checks a change of options.
func (e *Engine) CheckQueueSet(ev *state.QueueSet) error {
	q, trackers := e.State.Queues[ev.ID], 0
	if q == nil {
		return nil
	}
	if ev.Options.Limited() && !q.Options.Limited() {
		trackers++
	}
	for g := range q.ActiveGroups {
		if ev.Options.Scheduled() && !isScheduled(q, g.Name) {
			trackers++
		}
	}
	return e.checkTracked(q, trackers, unfinished)
}

func unfinished(p *state.Partition) bool { return !p.Finished() }

// checkTracked estimates from a sample how many partitions would get an entry in each of some trackers.
func (e *Engine) checkTracked(q *state.Queue, trackers int, gains func(*state.Partition) bool) error {
	m := e.Memory()
	room := max(int((m.Budget/100*memoryMarks[MemoryExhausted]-m.Used)/trackedBytes), fewTracked)
	if m.Budget == 0 || trackers*q.ByName.Len() <= room {
		return nil
	}
	stride, partitions := q.ByName.Len()/trackedProbe+1, 0
	for walk := q.Walk(); !walk.Done(); walk.Skip(stride - 1) {
		if p := e.State.Partitions.Peek(walk.Next(1)[0]); !p.Empty() && gains(p) {
			partitions += stride
		}
	}
	if trackers*partitions <= room {
		return nil
	}
	return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q: the broker's memory has no room to apply maxMessages, "+
		"maxBytes, priorities, parallel delivery or a flow policy to a backlog in about %d more partitions; "+
		"do without those until the backlog is smaller, or give the broker more memory", q.Name, partitions))
}
