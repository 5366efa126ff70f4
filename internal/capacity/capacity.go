// Package capacity enforces the options maxMessages and maxBytes. They limit the backlog of a
// queue: the retained messages that its slowest group has not consumed, partition by partition.
//
// The backlog is counted only for queues with a limit, and follows every change of a partition, so
// that a push is checked in constant time. Nothing of that is logged. With overflow "reject" a push
// that does not fit is refused. With "dropOldest" it is stored, and then the oldest messages of the
// backlog are removed with the same event that retention uses.
package capacity

import (
	"fmt"

	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// Service counts the backlogs of limited queues. The state lock guards it.
type Service struct {
	*engine.Engine
	store *store.Store

	backlogs map[*state.Queue]*backlog
	changing *state.Partition // its last change has not been counted yet
	overfull []*backlog       // may have to drop messages

	// Signal receives when Run has work.
	Signal chan struct{}
}

// New returns a Service. Call Restore after recovery.
func New(e *engine.Engine, st *store.Store) *Service {
	return &Service{Engine: e, store: st, backlogs: map[*state.Queue]*backlog{}, Signal: make(chan struct{}, 1)}
}

// Size is an amount of messages.
type Size struct{ Messages, Bytes int64 }

// Add adds another amount to s.
func (s *Size) Add(o Size) { s.Messages, s.Bytes = s.Messages+o.Messages, s.Bytes+o.Bytes }

// Limits reports whether any queue has a limit.
func (svc *Service) Limits() bool { return len(svc.backlogs) > 0 }

// Check refuses to add messages to a queue that rejects its overflow and has no room for them. The
// queue may be nil.
func (svc *Service) Check(q *state.Queue, more Size) error {
	b := svc.backlogs[q]
	if b == nil || q.Options.DropOldest || more.Messages == 0 {
		return nil
	}
	svc.update(b)
	const text = "queue %q is full: %s is %d, its backlog is %d, and this request would add %d"
	switch o := &q.Options; {
	case exceeds(b.Messages+more.Messages, o.MaxMessages):
		return engine.Refuse(engine.CodeQueueFull, fmt.Sprintf(text, q.Name, "maxMessages", o.MaxMessages, b.Messages, more.Messages))
	case exceeds(b.Bytes+more.Bytes, o.MaxBytes):
		return engine.Refuse(engine.CodeQueueFull, fmt.Sprintf(text, q.Name, "maxBytes", o.MaxBytes, b.Bytes, more.Bytes))
	}
	return nil
}

func exceeds(n, limit int64) bool { return limit > 0 && n > limit }
