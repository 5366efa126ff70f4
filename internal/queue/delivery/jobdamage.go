package delivery

import (
	"errors"

	"queend"
	"queend/internal/state"
)

// DamagedJobs is the error of consecutive jobs that cannot be read.
type DamagedJobs struct {
	Err         error
	First, Last queend.Offset
}

func (e DamagedJobs) Error() string { return e.Err.Error() }
func (e DamagedJobs) Unwrap() error { return e.Err }

// forgetDamage ends the report of an unreadable partition after its jobs have changed, unless the damaged ones wait.
func forgetDamage(p *state.Partition, g *state.Group) {
	if damage, is := errors.AsType[DamagedJobs](Of(g).Damaged[p.ID]); is {
		if job := p.Cursors.Find(g.ID).Job(damage.Last); !job.Done && !job.Leased(p.LastUse) {
			return
		}
	}
	delete(Of(g).Damaged, p.ID)
}
