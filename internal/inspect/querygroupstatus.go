package inspect

import (
	"maps"
	"slices"

	"queend"
	"queend/internal/job"
	"queend/internal/state"
	"queend/internal/store"
)

// StatusNotForGroup is the status of a message for a group that does not get it: it is reserved for
// another group, or is from before the group's start.
const StatusNotForGroup MessageStatus = "not_for_group"

// GroupStanding is one group's progress with one message.
type GroupStanding struct {
	Group        string
	Consumed     bool
	LeaseExpires *int64 // microseconds; nil when no live lease holds the message
	Status       MessageStatus
	DeadLetter   queend.ID // the group's newest dead letter of the message, if Status says so
	Job          *job.Job  // nil if it is unknown
}

// groupsOf fills d.Groups. letters are the dead letters of the message, the oldest first.
func (svc *Queries) groupsOf(lookup *store.IDLookup, p *state.Partition, letters []*state.DeadLetter, d *MessageDetail) (ready bool) {
	now, off := svc.engine.Now(), d.Offset
	dead := map[string]queend.ID{}
	for _, l := range letters {
		dead[l.Group] = l.ID
	}
	for _, name := range slices.Sorted(maps.Keys(p.Queue.Groups)) {
		g := p.Queue.Groups[name]
		if !g.Popped {
			continue
		}
		s, ready := progressOf(lookup, g, p, now)
		if !ready {
			return false
		}
		one := GroupStanding{Group: name, Consumed: s.IsDone(off), Status: queueModeStatus(&s, off, now)}
		one.LeaseExpires = s.leaseEnd(off, now)
		switch id, isDead := dead[name]; {
		case p.Reservations().Next(name, off) != off:
			one.Status = StatusNotForGroup
		case !one.Consumed: // a group that was moved back gets the message again, whatever happened before
		case isDead:
			one.Status, one.DeadLetter = StatusDeadLetter, id
		case d.Time < g.SeedFor(p) && !s.settled(off):
			one.Status = StatusNotForGroup
		}
		d.Groups = append(d.Groups, one)
	}
	return true
}

// settled reports whether a message was in the last batch that the group has acked. That is all that
// a cursor remembers of messages from before the group's start, which it consumed after a seek.
func (s *progress) settled(off queend.Offset) bool {
	return s.Cursor != nil && !s.Cursor.Settled.IsZero() && s.Cursor.SettledFrom < off && off <= s.Cursor.SettledTo
}
