package timer

import (
	"context"
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// The body of a fired, replaced or cancelled timer stays in its partition, and messages can be removed only from
// the front. A partition that is mostly such waste is therefore compacted: the bodies that are in use are
// appended again, and everything before them is removed. The store then frees the space, as it does
// after retention.

const (
	compactInterval = 5 * state.Second
	// minWaste is how many bytes of unused bodies a partition may have without being compacted.
	minWaste = 4 << 10
	// wastePerTimer is how many unused bytes all partitions together may have for each pending timer.
	// A compaction must walk over all timers, because no index leads from a body to its timer.
	wastePerTimer = 8

	// partTimers is how many bodies are moved while no timer fires.
	partTimers = 8 * stepTimers
	// overdueAfter is when a compaction begins to move whole batches at once, because busy firing leaves it few turns.
	overdueAfter = 5 * state.Minute
)

// cuts are the offsets before which partitions of bodies are to be removed.
type cuts map[queend.PartitionID]queend.Offset

// Compact does a round of compaction, at most once in compactInterval. It holds the lock for a bounded
// number of partitions or timers at a time, and keeps Fire waiting only while it moves one part.
//
// The old bodies are removed only by the next round, so that a listing in progress still finds them.
func (svc *Service) Compact() error {
	svc.compacting.Lock()
	defer svc.compacting.Unlock()
	var now int64
	svc.engine.LockedFor(engine.TaskTimerCompaction, func() { now = svc.engine.Now() })
	if !svc.engine.Plans() || now < svc.compactAt {
		return nil
	}
	svc.compactAt = now + compactInterval
	svc.trim(svc.vacated)
	svc.vacated = nil
	svc.forgetUnmovable()
	wasteful := svc.wastefulPartitions()
	if len(wasteful) == 0 {
		return nil
	}
	done, err := svc.vacate(wasteful)
	if done {
		svc.vacated = wasteful
	}
	return err
}

func (svc *Service) trim(vacated cuts) {
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(vacated)), cleanupStep) {
		svc.engine.LockedFor(engine.TaskTimerCompaction, func() {
			rec := svc.engine.Begin()
			for _, id := range ids {
				if p := svc.state.Partitions.Get(id); p != nil && p.Start < vacated[id] {
					rec.Add(&state.LogStart{Partition: id, Start: vacated[id]})
				}
			}
			svc.engine.Commit(rec)
		})
	}
}

// forgetUnmovable lets partitions be compacted again whose unreadable body has gone, or can be read now.
func (svc *Service) forgetUnmovable() {
	for id, t := range svc.unmovable {
		var current state.Timer
		svc.engine.LockedFor(engine.TaskTimerCompaction, func() { current, _ = svc.state.Timers.Get(t.Key) })
		if current.Body == t.Body && t.retry {
			t = svc.readBodies(engine.TaskTimerCompaction, []state.Timer{current})[0]
			svc.unmovable[id] = t
		}
		if current.Body != t.Body || t.err == nil {
			delete(svc.unmovable, id)
		}
	}
}

// wastefulPartitions returns the ends of the partitions that have more waste than bodies in use, so that
// a compaction never writes more than it frees. It leaves out those that an unreadable body keeps from
// being cut, which would grow with every round.
func (svc *Service) wastefulPartitions() cuts {
	ends := cuts{}
	var total, tolerated int64
	svc.eachBodyPartition(engine.TaskTimerCompaction, func(partitions []*state.Partition) {
		tolerated = wastePerTimer * int64(svc.state.Timers.Len())
		mayWrite := svc.engine.Disk.Refusal() == nil
		for _, p := range partitions {
			used := svc.state.TimerBodies[p.ID]
			if _, stuck := svc.unmovable[p.ID]; stuck || used > 0 && !mayWrite {
				continue
			}
			if waste := p.BytesFrom(p.Start) - used; waste > max(used, minWaste) {
				ends[p.ID], total = p.End, total+waste
			}
		}
	})
	if total < tolerated {
		return nil
	}
	return ends
}

// vacate moves the bodies that precede the cuts, and lowers a cut to a body that must stay. A timer that
// is scheduled meanwhile has its body after the cut.
func (svc *Service) vacate(at cuts) (done bool, err error) {
	var all state.View[state.Timer]
	svc.engine.LockedFor(engine.TaskTimerCompaction, func() { all = svc.state.Timers.Frozen() })
	pacer := svc.store.NewPacer(engine.TaskTimerCompaction, store.Share, svc.store.After(compactInterval))
	overdue := svc.store.After(overdueAfter)
	var batch []state.Timer
	var size int64
	for t := range all.From(state.Key{}) {
		if t.Body.Offset >= at[t.Body.Partition] {
			continue
		}
		batch, size = append(batch, t), size+t.BodyBytes
		if size < stepBytes {
			continue
		}
		if err := svc.moveBatch(batch, at, pacer, overdue); err != nil || svc.engine.Tasks.Stopping() {
			return false, err
		}
		batch, size = batch[:0], 0
	}
	err = svc.moveBatch(batch, at, pacer, overdue)
	return err == nil && !svc.engine.Tasks.Stopping(), err
}

// moveBatch reads bodies together, because they share blocks, and moves them in parts.
func (svc *Service) moveBatch(batch []state.Timer, at cuts, pacer *store.Pacer, overdue func() bool) error {
	left := svc.readBodies(engine.TaskTimerCompaction, batch)
	for len(left) > 0 && !svc.engine.Tasks.Stopping() {
		n := min(partTimers, len(left))
		if overdue() {
			n = len(left)
		}
		if err := svc.move(left[:n], at); err != nil {
			return err
		}
		left = left[n:]
		pacer.Rest(0)
	}
	return nil
}

// move stores bodies again, and waits until that is durable. No timer fires meanwhile:
// a firing leaves out a timer whose body has moved since it was read, so later ones would overtake it (T9).
func (svc *Service) move(timers []stored, at cuts) error {
	var size int64
	for i := range timers {
		size += timers[i].BodyBytes
	}
	svc.firing.Lock()
	defer svc.firing.Unlock()
	release, err := svc.engine.Admission.Admit(context.Background(), size)
	if err != nil {
		return err
	}
	defer release()
	for step := range slices.Chunk(timers, stepTimers) {
		svc.engine.LockedFor(engine.TaskTimerCompaction, func() { svc.moveStep(step, at) })
	}
	return svc.engine.Log.Wait(context.Background(), svc.engine.Log.Last())
}

// moveStep keeps whatever has changed in a timer since it was read, such as its attempts. The caller holds
// the lock.
func (svc *Service) moveStep(step []stored, at cuts) {
	rec := svc.engine.Begin()
	for i := range step {
		t := &step[i]
		switch current, found := svc.state.Timers.Get(t.Key); {
		case !found || current.Body != t.Body:
		case t.err != nil:
			svc.unmovable[t.Body.Partition] = *t
			at[t.Body.Partition] = min(at[t.Body.Partition], t.Body.Offset)
		default:
			engine.MoveTimer(svc.engine, rec, current, &t.body)
		}
	}
	svc.engine.Commit(rec)
}
