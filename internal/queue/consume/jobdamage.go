package consume

import (
	"errors"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// damagedDelay is the retry delay of jobs that cannot be read, so that they hold no others back (P3).
const damagedDelay = state.Minute

// maxProbes bounds the failing reads before a pop looks at its client and the other jobs again.
const maxProbes = 256

// measureDamage returns the error for a view whose next message is damaged. It tries each of the following ones, so
// that no sound job is delayed with them.
func measureDamage(view *store.View, err error) error {
	damage := delivery.DamagedJobs{Err: err, First: view.Next(), Last: view.Next()}
	for range maxProbes {
		if _, err := view.ReadAt(damage.Last+1, 1); !store.IsDamage(err) {
			break
		}
		damage.Last++
	}
	return damage
}

// setAside delays the jobs of a span from an offset on, as far as a read has found them damaged. It returns the offset
// after them.
func (s *jobSelection) setAside(span *state.JobSpan, from queend.Offset) queend.Offset {
	damage, is := errors.AsType[delivery.DamagedJobs](s.c.jobs.reads[s.source].failure)
	if !is || from < damage.First || from > damage.Last {
		return from
	}
	delayed := span.Within(from, damage.Last+1)
	delayed.Until, delayed.Unacked, delayed.Received = s.now+damagedDelay, false, false
	s.c.jobs.damaged = append(s.c.jobs.damaged, delayed)
	s.met[s.source] += delayed.Len()
	return delayed.Last + 1
}
