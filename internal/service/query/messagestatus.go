package query

import (
	"cmp"
	"math"
	"slices"

	"queend"
	"queend/internal/core/state"
	"queend/internal/core/store"
)

// MessageStatus is a message's stage of processing (docs/rules/rules.md, S6).
type MessageStatus string

// The statuses of a message.
const (
	StatusPending    MessageStatus = "pending"
	StatusProcessing MessageStatus = "processing"
	StatusCompleted  MessageStatus = "completed"
	StatusDeadLetter MessageStatus = "dead_letter"
)

// statusView is a snapshot that gives the status of any message in one partition.
type statusView struct {
	partition *state.Partition
	done      queend.Offset // messages up to here are completed
	marks     *state.Marks  // and these, if one group alone decides that
	leased    []heldLease
	dead      []state.Address // sorted; may include other partitions
}

// heldLease is the range of a live lease.
type heldLease struct {
	offsetRange
	marks *state.Marks // the lease no longer holds those that are done
	until int64
	group *state.Group
}

// statusOf reads the partition's cursors, not its dead letters. Messages are completed up
// to the cursor of queue mode, or without one up to that of the slowest group. If only is not
// empty, that group alone counts.
func (svc *Service) statusOf(lookup *store.IDLookup, p *state.Partition, only string) (v statusView, ready bool) {
	v, ready = statusView{partition: p, done: queend.NoOffset}, true
	now, first := svc.Now(), true
	queueMode := p.Queue.Groups[state.QueueMode]
	for g := range p.Queue.ActiveGroups {
		if only != "" && g.Name != only {
			continue
		}
		s, ok := progressOf(lookup, g, p, now)
		ready = ready && ok
		if s.held.size() > 0 && ok {
			v.leased = append(v.leased, heldLease{s.held, s.Cursor.Marks(), s.Cursor.Inflight.LeaseUntil, g})
		}
		switch {
		case only == "" && queueMode != nil && queueMode.Popped && g != queueMode:
		case first:
			v.done, v.marks, first = s.Next-1, s.Cursor.Marks(), false
		default:
			v.done, v.marks = min(v.done, s.Next-1), nil
		}
	}
	slices.SortFunc(v.leased, func(x, y heldLease) int { return cmp.Compare(x.group.ID, y.group.ID) })
	return v, ready
}

// status considers the dead letters and leases of all groups.
func (v *statusView) status(off queend.Offset) MessageStatus {
	switch {
	case v.isDead(off):
		return StatusDeadLetter
	case off <= v.done || v.marks.IsDone(off):
		return StatusCompleted
	case v.lease(off) != nil:
		return StatusProcessing
	}
	return StatusPending
}

func (v *statusView) isDead(off queend.Offset) bool {
	_, found := slices.BinarySearchFunc(v.dead, state.Address{Partition: v.partition.ID, Offset: off}, state.Address.Compare)
	return found
}

// lease returns a live lease on off, preferring the default group's, or nil.
func (v *statusView) lease(off queend.Offset) (found *heldLease) {
	for i := range v.leased {
		l := &v.leased[i]
		if l.contains(off) && !l.marks.IsDone(off) && (found == nil || l.group.Name == state.QueueMode) {
			found = l
		}
	}
	return found
}

// nextChange returns the highest offset below off whose status can differ, so that a long range
// with one status is skipped in one step.
func (v *statusView) nextChange(off queend.Offset) queend.Offset {
	if v.isDead(off) {
		return off - 1
	}
	next := queend.Offset(math.MinInt64)
	edge := func(at queend.Offset) {
		if at < off {
			next = max(next, at)
		}
	}
	edges := func(marks *state.Marks) {
		all := marks.DoneFrom(0)
		i := len(all) - len(marks.DoneFrom(off))
		for _, done := range all[max(i-1, 0):min(i+1, len(all))] { // the ranges next to off
			edge(done.Last)
			edge(done.First - 1)
		}
	}
	edge(v.done)
	edges(v.marks)
	if i, _ := slices.BinarySearchFunc(v.dead, state.Address{Partition: v.partition.ID, Offset: off}, state.Address.Compare); i > 0 && v.dead[i-1].Partition == v.partition.ID {
		edge(v.dead[i-1].Offset)
	}
	for i := range v.leased {
		edge(v.leased[i].to)
		edge(v.leased[i].from - 1)
		edges(v.leased[i].marks)
	}
	return next
}
