package retention

import (
	"cmp"
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// A claim finds out that a message has expired, but a queue fills up exactly when nobody claims. So the lifetimes in a
// crowded queue are read in the background (FL46).

const (
	// What one read takes of a partition.
	readMessages = 4096
	readBytes    = 1 << 20
	// readPause is how long a partition is left alone after a read has failed.
	readPause = state.Minute
)

// Expire frees the room of the expired messages in crowded queues. An unreadable partition does not stop it.
func (svc *Capacity) Expire() (err error) {
	if !svc.engine.Plans() {
		svc.engine.LockedFor(engine.TaskOverflow, svc.markUnread)
		return nil
	}
	due := svc.dueForExpiry()
	for _, id := range due {
		err = cmp.Or(err, svc.expire(id))
	}
	if len(due) > 0 {
		svc.engine.Tasks.Report(engine.TaskOverflow, err)
	}
	return err
}

func (svc *Capacity) markUnread() {
	for q, b := range svc.backlogs {
		b.unread = q.HasOptions()
	}
}

// readUnread is Expire for Run, which would otherwise drop living messages to make room for expired ones.
func (svc *Capacity) readUnread() error {
	var unread []*backlog
	svc.engine.LockedFor(engine.TaskOverflow, func() {
		unread = slices.DeleteFunc(slices.Clone(svc.overfull), func(b *backlog) bool { return !b.unread || svc.engine.Sweeps.Has(b) })
	})
	if len(unread) == 0 {
		return nil
	}
	err := svc.Expire()
	svc.engine.LockedFor(engine.TaskOverflow, func() {
		for _, b := range unread {
			b.unread = svc.engine.Tasks.Stopping()
		}
	})
	return err
}

// dueForExpiry lists the partitions with lifetimes that are unread or over, in order, so that a simulation writes the
// same records in every run.
func (svc *Capacity) dueForExpiry() (due []queend.PartitionID) {
	svc.engine.LockedFor(engine.TaskOverflow, func() {
		now, seen := svc.engine.Now(), 0
		for _, b := range slices.Collect(maps.Values(svc.backlogs)) {
			svc.update(b)
			if !b.queue.HasOptions() || !b.crowded(now) {
				continue
			}
			for id, s := range b.shares {
				someExpired := s.lifetimes != nil && s.lifetimes.nextExpiry <= now
				if someExpired || s.needsRead(now) || s.jobsMayExpire(now) {
					due = append(due, id)
				}
				seen++
				if seen%engine.SweepStep == 0 {
					svc.engine.Unlocked(func() {})
				}
			}
		}
	})
	slices.Sort(due)
	return due
}

// crowded reports whether the backlog has half of a limit, or has turned a push away lately.
func (b *backlog) crowded(now int64) bool {
	o := &b.queue.Options
	return exceeds(2*b.Messages, o.MaxMessages) || exceeds(2*b.Bytes, o.MaxBytes) || now-b.refusedAt < refusalMemory
}

// unread returns the first offset whose lifetime is not known.
func (s *share) unread() queend.Offset {
	if s.lifetimes == nil {
		return s.Untouched
	}
	return s.lifetimes.end
}

func (s *share) needsRead(now int64) bool {
	return now >= s.readAfter && s.partition.ExpiresFrom(s.unread())
}

// withShare calls do under the lock, if the partition still has a backlog that is counted.
func (svc *Capacity) withShare(id queend.PartitionID, do func(*backlog, *share)) {
	svc.engine.LockedFor(engine.TaskOverflow, func() {
		svc.countChanged()
		if p := svc.state.Partitions.Get(id); p != nil {
			if b := svc.backlogs[p.Queue]; b != nil && b.shares[id] != nil {
				do(b, b.shares[id])
			}
		}
	})
}

// expire reads the lifetimes of the messages that a partition has now, and then frees what has expired.
func (svc *Capacity) expire(id queend.PartitionID) (err error) {
	var end queend.Offset
	svc.withShare(id, func(_ *backlog, s *share) { end = s.partition.End })
	for more := true; more && !svc.engine.Tasks.Stopping(); {
		more, err = svc.readLifetimes(id, end)
	}
	err = cmp.Or(err, svc.expireJobs(id))
	svc.withShare(id, func(b *backlog, s *share) {
		if err != nil {
			s.readAfter = svc.engine.Now() + readPause
		}
		if s.lifetimes != nil {
			s.lifetimes.forgetExpired(svc.engine.Now())
			b.set(s.partition, s.Backlog)
			svc.passExpired(s)
		}
	})
	return err
}

// readLifetimes reads the next messages of a partition before an offset, and reports whether there were any.
func (svc *Capacity) readLifetimes(id queend.PartitionID, end queend.Offset) (more bool, err error) {
	var view *store.View
	svc.withShare(id, func(_ *backlog, s *share) {
		if s.unread() < end && s.needsRead(svc.engine.Now()) {
			view = svc.store.View(s.partition, s.unread(), readMessages)
		}
	})
	if view == nil {
		return false, nil
	}
	defer view.Release()
	messages, err := view.Read(readBytes)
	svc.withShare(id, func(_ *backlog, s *share) { s.noteLifetimes(messages, svc.engine.Now()) })
	return len(messages) > 0, err
}

func (s *share) noteLifetimes(messages []segment.Message, now int64) {
	if s.lifetimes == nil {
		s.lifetimes = &lifetimes{end: s.Untouched, nextExpiry: state.Never}
	}
	for i := range messages {
		if m := &messages[i]; m.Offset == s.lifetimes.end { // a cursor may have moved during the read
			s.lifetimes.add(m, now)
		}
	}
}

// passExpired moves the groups past the expired messages that are next for them, so that retention can remove those.
// Dead letters and notices are left to the claim, which knows the filter of its group.
func (svc *Capacity) passExpired(s *share) {
	p := s.partition
	if p.Queue.Options.ReportsExpiry() || svc.frozen() {
		return
	}
	rec := svc.engine.Begin()
	for _, g := range groupsOf(p) {
		pos, exact := delivery.PositionOf(nil, g, p)
		from := pos.NextUntouched(g, p)
		known := exact && from >= s.Untouched // a new group may begin before what has been read
		next := s.lifetimes.nextLiving(from)
		if !known || next == from || pos.Cursor.Leased(rec.Timestamp) {
			continue
		}
		delivery.Of(g).Expired += uint64(pos.Count(g, p, from, next))
		step := outcome.Step{Group: g, Partition: p, Before: pos.CursorFor(g), Kind: outcome.Expired}
		if pos.Cursor.Jobs() == nil {
			step.Cursor = step.Before.Passed(next - 1)
		} else {
			step.Jobs = pos.EditJobs(g, p)
			step.Jobs.Finish(from, next)
		}
		outcome.Finish(svc.engine, rec, &step)
		traffic.NoteChange(p.Queue)
	}
	svc.engine.Commit(rec)
}

// frozen reports whether cursors must stay where they are.
func (svc *Capacity) frozen() bool {
	return svc.state.PopMaintenance || svc.state.Held() || !svc.engine.Plans()
}

// groupsOf returns the active groups in a fixed order.
func groupsOf(p *state.Partition) []*state.Group {
	return slices.SortedFunc(p.Queue.ActiveGroups, func(a, b *state.Group) int { return cmp.Compare(a.ID, b.ID) })
}
