package retention

import "queend/internal/state"

// refusalMemory is for how long Full assumes that the next push is as large as the last refused one.
const refusalMemory = state.Minute

// Reached describes a limit that leaves no room for another push.
type Reached struct {
	Option         string // "" if there is room
	Limit, Backlog int64  // in the option's unit
}

// Full returns the limit that the next push to a queue would exceed. That push is taken to be one
// message of the average size, or the last one that was refused: a producer of batches is turned away
// before the backlog reaches the limit. The caller holds the lock.
func (svc *Capacity) Full(q *state.Queue) Reached {
	b := svc.backlogs[q]
	if b == nil {
		return Reached{}
	}
	svc.update(b)
	if b.Messages == 0 {
		return Reached{}
	}
	next := Size{1, b.Bytes / b.Messages}
	if svc.engine.Now()-b.refusedAt < refusalMemory {
		next = b.refused
	}
	switch o := &q.Options; {
	case exceeds(b.Messages+next.Messages, o.MaxMessages):
		return Reached{"maxMessages", o.MaxMessages, b.Messages}
	case exceeds(b.Bytes+next.Bytes, o.MaxBytes):
		return Reached{"maxBytes", o.MaxBytes, b.Bytes}
	}
	return Reached{}
}

// noteRefusal remembers a push for Full, unless it would not fit into an empty queue either.
func (b *backlog) noteRefusal(push Size, now int64) {
	if o := &b.queue.Options; !exceeds(push.Messages, o.MaxMessages) && !exceeds(push.Bytes, o.MaxBytes) {
		b.refused, b.refusedAt = push, now
	}
}
