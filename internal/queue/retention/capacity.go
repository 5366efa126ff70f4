package retention

import (
	"cmp"
	"fmt"
	"math"

	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// The code in capacity*.go enforces the options maxMessages and maxBytes. They limit the backlog of a
// queue: the retained messages that its slowest group has not consumed, partition by partition. Jobs count
// one by one, for as long as some group has not finished them.
//
// The backlog is counted only for queues with a limit, and follows every change of a partition, so
// that a push is checked in constant time. Nothing of that is logged. With overflow "reject" a push
// that does not fit is refused. With "dropOldest" it is stored, and then the oldest messages of the
// backlog are removed with the same event that retention uses.

// Capacity counts the backlogs of limited queues. The state lock guards it.
type Capacity struct {
	engine   *engine.Engine
	state    *state.State
	store    *store.Store
	losses   *LossCounter
	delivery *delivery.Dispatcher

	// FileExpired adds the dead letter of an expired job to a record. The broker sets it before Restore.
	FileExpired func(*state.Record, *state.Group, *state.Partition, *segment.Message, *state.JobState) outcome.Entry

	backlogs   map[*state.Queue]*backlog
	readFailed bool             // a read failed in the last Run; damage must not stop the dropping, so it estimates
	changing   *state.Partition // the partition whose last change has not been counted yet, or nil
	detached   *backlog         // the backlog of a queue between QueueChanging and QueueChanged
	overfull   []*backlog       // the backlogs that may have to drop messages

	// Signal receives when Run has work.
	Signal chan struct{}
}

// NewCapacity returns a Capacity. Call Restore after recovery.
func NewCapacity(e *engine.Engine, st *store.Store, d *delivery.Dispatcher, losses *LossCounter) *Capacity {
	return &Capacity{
		engine: e, state: e.State, store: st, delivery: d, losses: losses,
		backlogs: map[*state.Queue]*backlog{}, Signal: make(chan struct{}, 1),
	}
}

// Size is an amount of messages.
type Size struct{ Messages, Bytes int64 }

// Add adds another amount to s.
func (s *Size) Add(o Size) { s.Messages, s.Bytes = s.Messages+o.Messages, s.Bytes+o.Bytes }

// Limits reports whether any queue has a limit.
func (svc *Capacity) Limits() bool { return len(svc.backlogs) > 0 }

// Check refuses to add messages to a queue that has no room for them, unless the queue drops its
// overflow and mayDrop is set. The queue may be nil.
func (svc *Capacity) Check(q *state.Queue, more Size, mayDrop bool) error {
	b := svc.backlogs[q]
	if b == nil || q.Options.DropOldest && mayDrop || more.Messages == 0 {
		return nil
	}
	svc.update(b)
	err := cmp.Or(
		refuseAbove(q, "maxMessages", q.Options.MaxMessages, b.Messages, more.Messages),
		refuseAbove(q, "maxBytes", q.Options.MaxBytes, b.Bytes, more.Bytes))
	if err != nil {
		b.noteRefusal(more, svc.engine.Now())
	}
	return err
}

// Room returns how much a queue takes before it refuses a push. The queue may be nil.
func (svc *Capacity) Room(q *state.Queue) Size {
	b := svc.backlogs[q]
	if b == nil || q.Options.DropOldest {
		return Size{math.MaxInt64, math.MaxInt64}
	}
	svc.update(b)
	return Size{roomBelow(q.Options.MaxMessages, b.Messages), roomBelow(q.Options.MaxBytes, b.Bytes)}
}

func roomBelow(limit, backlog int64) int64 {
	if limit == 0 {
		return math.MaxInt64
	}
	return max(limit-backlog, 0)
}

func refuseAbove(q *state.Queue, option string, limit, backlog, more int64) error {
	switch {
	case exceeds(more, limit):
		return engine.Refuse(engine.CodeQueueFull, fmt.Sprintf("this request can never fit into queue %q: %s is %d, and it would add %d", q.Name, option, limit, more))
	case exceeds(backlog+more, limit):
		return engine.Refuse(engine.CodeQueueFull, fmt.Sprintf("queue %q is full: %s is %d, its backlog is %d, and this request would add %d", q.Name, option, limit, backlog, more))
	}
	return nil
}

func exceeds(n, limit int64) bool { return limit > 0 && n > limit }
