package timer

import (
	"bytes"
	"context"
	"slices"

	"queend/internal/engine"
	"queend/internal/state"
)

// A timer from before format 7 has no state.Timer.JobHash. The broker adds it as soon as it may write that format.
// Until then a look-up reads the bodies of such timers.

// hashStep is how many of them are read together.
const hashStep = 1024

// nextUnhashed returns some timers without a hash from a key on: those of its queue, or of all if it is zero.
func (svc *Service) nextUnhashed(task engine.TaskKind, from state.Key) (some []state.Timer) {
	svc.engine.LockedFor(task, func() {
		size := int64(0)
		for t := range svc.state.UnhashedTimers(from) {
			isOther := from.Space != "" && t.Queue() != state.QueueKey{Tenant: from.Tenant, Name: from.Space}
			if isOther || len(some) == hashStep || size >= stepBytes {
				break
			}
			some, size = append(some, t), size+t.BodyBytes
		}
	})
	return some
}

// AddHashes gives each timer its hash.
func (svc *Service) AddHashes() error {
	for svc.engine.Plans() && svc.engine.IsUpgraded() && !svc.engine.Tasks.Stopping() {
		some := svc.nextUnhashed(engine.TaskTimerCompaction, state.Key{})
		if len(some) == 0 {
			break
		}
		read := svc.readBodies(engine.TaskTimerCompaction, some)
		if i := slices.IndexFunc(read, func(t stored) bool { return t.retry }); i >= 0 {
			return read[i].err
		}
		svc.addHashes(read)
		if err := svc.engine.AwaitAll(svc.engine.Tasks.Context); err != nil {
			return err
		}
	}
	return nil
}

// AddHashesNow is AddHashes for the end of an upgrade, after which a push must find the delayed jobs from before it
// (J11). A failure is left to the task, which repeats the reads.
func (svc *Service) AddHashesNow() {
	if err := svc.AddHashes(); err != nil {
		svc.engine.Config.Log.Error("timers: reading those of an earlier version failed", "error", err)
	}
}

// addHashes keeps timers from firing meanwhile, for the same reason as move. A damaged body has an empty id.
func (svc *Service) addHashes(read []stored) {
	svc.firing.Lock()
	defer svc.firing.Unlock()
	svc.engine.LockedFor(engine.TaskTimerCompaction, func() {
		rec := svc.engine.Begin()
		for i := range read {
			if t := &read[i]; svc.unchanged(t) {
				t.JobHash = state.JobHash(t.Queue(), t.body.TxnID, state.JobHome(t.body.Partition))
				rec.Add(&state.TimerSet{Timer: t.Timer})
			}
		}
		svc.engine.Commit(rec)
	})
}

// HasUnhashed reports whether FindUnhashed has anything to read. The caller holds the lock.
func (svc *Service) HasUnhashed(queue state.QueueKey) bool {
	for t := range svc.state.UnhashedTimers(state.Key{Tenant: queue.Tenant, Space: queue.Name}) {
		return t.Queue() == queue
	}
	return false
}

// FindUnhashed returns the keys of the timers without a hash whose jobs have an id. The caller must not hold the lock.
func (svc *Service) FindUnhashed(ctx context.Context, queue state.QueueKey, id []byte) (keys []string, err error) {
	for from := (state.Key{Tenant: queue.Tenant, Space: queue.Name}); ctx.Err() == nil; {
		some := svc.nextUnhashed(engine.Request, from)
		if len(some) == 0 {
			return keys, nil
		}
		for _, t := range svc.readBodies(engine.Request, some) {
			if t.retry {
				return nil, t.err
			}
			if job := (state.ScheduledJob{Timer: t.Timer, Message: t.body}); bytes.Equal(job.JobID(), id) {
				keys = append(keys, t.Name)
			}
		}
		from.Name = some[len(some)-1].Name + "\x00"
	}
	return nil, engine.ErrReadDeadline
}
