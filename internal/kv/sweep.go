package kv

import (
	"queend/internal/engine"
	"queend/internal/state"
)

const (
	sweepStep = 512 // rows that one hold of the lock examines
	// sweepSteps is how many steps one Sweep makes. A step in which a tenth of the rows had expired
	// is not counted, so Sweep keeps up with any rate of expiry and costs little otherwise.
	sweepSteps = 64
)

// Sweep frees the memory of expired rows. It continues where the last call has stopped, and goes no
// further than the last row. An index by expiry would be exact, but would slow down every write and
// take memory, and no result depends on when a row is removed (K2).
func (svc *Service) Sweep() {
	for steps, more := 0, true; more && steps < sweepSteps && !svc.engine.Tasks.Stopping(); {
		var removed int
		svc.engine.LockedFor(engine.TaskSweep, func() {
			if more = svc.engine.Plans() && svc.state.ExpiringRows > 0; more {
				removed, more = svc.sweepStep()
			}
		})
		svc.expired.Add(uint64(removed))
		if removed < sweepStep/10 {
			steps++
		}
	}
}

func (svc *Service) sweepStep() (removed int, more bool) {
	rec, from, seen := svc.engine.Begin(), svc.sweepFrom, 0
	svc.sweepFrom = state.Key{}
	for row := range svc.state.Rows.From(from) {
		if more = seen == sweepStep; more {
			svc.sweepFrom = row.Key
			break
		}
		seen++
		if !row.Live(rec.Timestamp) {
			rec.Add(&state.RowGone{Key: row.Key})
			removed++
		}
	}
	svc.engine.Commit(rec)
	return removed, more
}
