package retention

import (
	"maps"
	"slices"

	"queend/internal/engine"
	"queend/internal/state"
)

// expireStep is how many dead letters one record removes.
const expireStep = 4096

// watchDeadLetters keeps the list of queues whose dead letters expire.
func (svc *Service) watchDeadLetters(q *state.Queue) {
	if q.Options.DeadLetterRetentionSeconds > 0 {
		svc.expiring[q] = true
	}
}

// expireDeadLetters removes the dead letters that are older than deadLetterRetentionSeconds.
func (svc *Service) expireDeadLetters() {
	for more := svc.engine.Plans(); more; {
		svc.engine.LockedFor(engine.TaskRetention, func() {
			rec, left := svc.engine.Begin(), expireStep
			for _, q := range slices.SortedFunc(maps.Keys(svc.expiring), state.CompareQueues) {
				limit := q.Options.DeadLetterRetentionSeconds * state.Second
				if limit == 0 || q.DeadLetters.Len() == 0 {
					delete(svc.expiring, q)
					continue
				}
				for l := range q.DeadLetters.All() {
					if left == 0 || l.FailedAt >= rec.Timestamp-limit {
						break
					}
					svc.losses.NoteExpiry(l, rec.Timestamp)
					rec.Add(&state.DeadLetterGone{ID: l.ID})
					left--
				}
			}
			svc.engine.Commit(rec)
			more = left == 0
		})
	}
}
