package inspect

import (
	"cmp"
	"math"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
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

// statusView gives the status of any message in one partition, during one hold of the lock.
type statusView struct {
	partition *state.Partition
	now       int64
	deciding  []progress      // a message is completed once these groups are done with it
	leased    []progress      // the groups that may have a live lease
	dead      []state.Address // sorted; may include other partitions
}

// statusOf reads the partition's cursors, not its dead letters. Messages are completed up
// to the cursor of queue mode, or without one up to that of the slowest group. If only is not
// empty, that group alone counts. The view may overwrite spare.
func (svc *Queries) statusOf(
	lookup *store.IDLookup, p *state.Partition, only string, spare []progress,
) (v statusView, ready bool) {
	v, ready = statusView{partition: p, now: svc.engine.Now(), deciding: spare[:0]}, true
	queueMode := p.Queue.Groups[state.QueueMode]
	for g := range p.Queue.ActiveGroups {
		if only != "" && g.Name != only {
			continue
		}
		s, ok := progressOf(lookup, g, p, v.now)
		ready = ready && ok
		if s.Cursor.HasOutstanding() {
			v.leased = append(v.leased, s)
		}
		if only != "" || queueMode == nil || !queueMode.Popped || g == queueMode {
			v.deciding = append(v.deciding, s)
		}
	}
	slices.SortFunc(v.leased, func(x, y progress) int { return cmp.Compare(x.group.ID, y.group.ID) })
	return v, ready
}

// status considers the dead letters and leases of all groups.
func (v *statusView) status(off queend.Offset) MessageStatus {
	switch {
	case v.isDead(off):
		return StatusDeadLetter
	case v.isDone(off):
		return StatusCompleted
	case v.leaseEnd(off) != nil:
		return StatusProcessing
	}
	return StatusPending
}

func (v *statusView) isDead(off queend.Offset) bool {
	_, found := slices.BinarySearchFunc(v.dead, state.Address{Partition: v.partition.ID, Offset: off}, state.Address.Compare)
	return found
}

func (v *statusView) isDone(off queend.Offset) bool {
	return len(v.deciding) > 0 && !slices.ContainsFunc(v.deciding, func(s progress) bool { return !s.IsDone(off) })
}

// leaseEnd returns the end of a live lease on off, preferring the default group's, or nil.
func (v *statusView) leaseEnd(off queend.Offset) (found *int64) {
	for i := range v.leased {
		if s := &v.leased[i]; found == nil || s.group.Name == state.QueueMode {
			found = cmp.Or(s.leaseEnd(off, v.now), found)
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
	edgesOf := func(s *progress) {
		edge(s.Next - 1)
		edge(s.Untouched() - 1)
		edge(s.held.to)
		if span := s.Cursor.Jobs().At(off); span != nil {
			edge(span.First - 1)
		} else if span := s.Cursor.Jobs().LastBefore(off); span != nil {
			edge(span.Last)
		}
		marks := s.Cursor.Marks()
		all := marks.DoneFrom(0)
		i := len(all) - len(marks.DoneFrom(off))
		for _, done := range all[max(i-1, 0):min(i+1, len(all))] { // the ranges next to off
			edge(done.Last)
			edge(done.First - 1)
		}
	}
	for _, groups := range [...][]progress{v.deciding, v.leased} {
		for i := range groups {
			edgesOf(&groups[i])
		}
	}
	if i, _ := slices.BinarySearchFunc(v.dead, state.Address{Partition: v.partition.ID, Offset: off}, state.Address.Compare); i > 0 && v.dead[i-1].Partition == v.partition.ID {
		edge(v.dead[i-1].Offset)
	}
	return next
}
