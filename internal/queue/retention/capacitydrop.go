package retention

import (
	"cmp"
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/store"
)

// dropSteps bounds the messages that one hold of the lock drops or examines in one queue.
const dropSteps = 16384

// MakeRoom drops the overflow of the queues that have grown. It leaves to Run what needs the disk
// or would take long. The caller holds the lock, and has just committed a push.
func (svc *Capacity) MakeRoom() {
	if len(svc.overfull) == 0 {
		return
	}
	lookup := svc.store.NewLocalLookup()
	defer lookup.Release()
	svc.dropOverflow(lookup)
	if len(svc.overfull) > 0 {
		svc.Wake()
	}
}

// Wake has Run called soon.
func (svc *Capacity) Wake() { engine.Notify(svc.Signal) }

// lookupRounds is after how many rounds Run drops what its lookup has read, to bound its memory.
const lookupRounds = 256

// Run drops all overflow, in short holds of the lock.
func (svc *Capacity) Run() (err error) {
	lookup := svc.store.NewLocalLookup().For(engine.TaskOverflow)
	defer lookup.Release()
	var unreadable error // which must not stop the dropping
	for more, round := svc.engine.Plans(), 1; more && err == nil && !svc.engine.Tasks.Stopping(); round++ {
		if round%lookupRounds == 0 {
			lookup.Release()
		}
		unreadable = cmp.Or(unreadable, svc.readUnread())
		svc.engine.LockedFor(engine.TaskOverflow, func() {
			for _, b := range svc.overfull {
				svc.engine.Sweeps.Continue(b)
			}
			svc.dropOverflow(lookup)
			more = len(svc.overfull) > 0
		})
		err = lookup.Load()
	}
	svc.engine.LockedFor(engine.TaskOverflow, func() { svc.readFailed = err != nil })
	return cmp.Or(err, unreadable)
}

// dropOverflow does one step for each listed backlog, and keeps those listed that are unfinished.
func (svc *Capacity) dropOverflow(lookup *store.IDLookup) {
	svc.overfull = slices.DeleteFunc(svc.overfull, func(b *backlog) bool {
		b.listed = svc.backlogs[b.queue] == b && !svc.dropOldest(lookup, b)
		return !b.listed
	})
}

// dropOldest removes the oldest messages of a backlog, and reports whether it is within its limits.
//
// The heap holds lower bounds of timestamps. A share on top is therefore the oldest only once its
// own time is exact, and so only the timestamps that decide the order are read.
func (svc *Capacity) dropOldest(lookup *store.IDLookup, b *backlog) (done bool) {
	svc.update(b)
	if svc.engine.Sweeps.Has(b) || b.unread {
		return false // the count may be too high
	}
	starts := map[queend.PartitionID]queend.Offset{}
	for step := 0; step < dropSteps && b.overflows(); step++ {
		s := b.oldest[0]
		_, begun := starts[s.partition.ID]
		// Each partition adds an end for every group. Smaller steps would split the ranges of interleaved partitions.
		if !begun && len(starts)*len(b.queue.Groups) >= store.ScanStepCursors {
			break
		}
		if !begun && !svc.readFailed {
			// An estimated position would count messages from before a group's start as lost.
			if !delivery.LearnPositions(lookup, s.partition) {
				break
			}
			if at := svc.backlogOf(s.partition); at != s.Backlog {
				b.set(s.partition, at)
				continue
			}
		}
		if s.exact || len(b.oldest) == 1 {
			starts[s.partition.ID] = s.First + 1
			b.set(s.partition, s.WithoutFirst(s.partition))
			continue
		}
		time, known := svc.timeOf(lookup, s)
		if !known {
			break
		}
		b.setTime(s, time, true)
	}
	if len(starts) > 0 {
		rec := svc.engine.Begin()
		for _, id := range slices.Sorted(maps.Keys(starts)) {
			p := svc.state.Partitions.Get(id)
			svc.losses.NoteRemoval(nil, p, starts[id], ByDropOldest, rec.Timestamp)
			outcome.Remove(svc.engine, rec, p, starts[id], outcome.ByOverflow)
		}
		svc.engine.Commit(rec)
	}
	return !b.overflows()
}

// timeOf returns the timestamp of a share's first message. After a failed read it estimates, or one damaged block would
// keep the queue from ever dropping again.
func (svc *Capacity) timeOf(lookup *store.IDLookup, s *share) (time int64, known bool) {
	if !svc.readFailed {
		return lookup.TimeAt(s.partition, s.First)
	}
	time, _ = s.partition.EstimateTimestamp(s.First)
	return time, true
}

func (b *backlog) overflows() bool {
	return exceeds(b.Messages, b.queue.Options.MaxMessages) || exceeds(b.Bytes, b.queue.Options.MaxBytes)
}
