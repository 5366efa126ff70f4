package produce

import (
	"strings"

	"queend/internal/engine"
	"queend/internal/state"
)

// NoteDeletion adds the event that keeps a queue's encryption beyond its deletion, because a producer, a timer or the
// spool may create it again (T27). The caller holds the lock.
func (svc *Service) NoteDeletion(rec *state.Record, q *state.Queue) {
	key := state.EncryptedName(q.QueueKey)
	_, remembered := svc.state.Rows.Get(key)
	switch {
	case q.Options.EncryptionEnabled:
		svc.state.SetHiddenRow(rec, key, "true")
	case remembered:
		rec.Add(&state.RowGone{Key: key})
	}
}

// The names of temporary queues must not fill the memory. Beyond keptNames, those are forgotten to which nobody has
// pushed for producersStopWithin.
const (
	keptNames           = 10_000
	producersStopWithin = 30 * state.Day
)

// mayReturn reports whether a queue that was deleted at a time is expected back. The caller holds the lock.
func (svc *Service) mayReturn(q state.QueueKey, deleted int64) bool {
	if svc.state.CountEncryptedNames() <= keptNames || svc.engine.Now() < deleted+producersStopWithin {
		return true
	}
	if q.Name != "" && !strings.Contains(q.Name, "\x00") && svc.state.Timers.Count(state.Key{Tenant: q.Tenant, Space: q.Name}) > 0 {
		return true
	}
	return svc.HasSpooled()
}

// forgetStep is how many names one call of ForgetDeletions examines.
const forgetStep = 64

// ForgetDeletions removes some of the rows of NoteDeletion that are no longer needed. The next call
// continues with the others.
func (svc *Service) ForgetDeletions() {
	svc.engine.LockedFor(engine.TaskTimers, func() {
		var unused []state.Key
		after, examined := svc.forgetAfter, 0
		svc.forgetAfter = ""
		for q := range svc.state.EncryptedNames(after) {
			key := state.EncryptedName(q)
			row, _ := svc.state.Rows.Get(key)
			if svc.state.Names[q] != nil || !svc.mayReturn(q, row.Updated) {
				unused = append(unused, key)
			}
			if examined++; examined == forgetStep {
				svc.forgetAfter = key.Name
				break
			}
		}
		if len(unused) == 0 {
			return
		}
		rec := svc.engine.Begin()
		for _, key := range unused {
			rec.Add(&state.RowGone{Key: key})
		}
		svc.engine.Commit(rec)
	})
}
