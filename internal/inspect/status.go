package inspect

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Status sums up the condition of a group or a queue in one word. A greater one is worse, and from
// StatusBehind on somebody should look.
type Status uint8

// The statuses.
const (
	StatusIdle    Status = iota
	StatusFlowing        // messages are waiting or were consumed lately, and nothing is wrong
	StatusNoGroup        // the queue has messages but no group
	StatusBehind         // a message could have been delivered a minute ago, and is neither done nor a long job
	StatusPaused
	StatusNoWorker
	StatusBlocked // see standing.blocked
)

// String returns the word that the API uses.
func (s Status) String() string {
	return [...]string{"idle", "flowing", "no_group", "behind", "paused", "no_worker", "blocked"}[s]
}

// groupDetail is what the status of a group needs from a measurement, besides the gauges.
type groupDetail struct {
	group      queend.GroupID // not a pointer, which would keep a deleted queue in memory
	unattended bool           // see survey.unattended
	due        int64          // when the oldest deliverable message became deliverable, or state.Never
}

// detailOf extracts the details from a survey. delay is how long the queue holds messages back.
func detailOf(g *state.Group, v *survey, delay, now int64) groupDetail {
	d := groupDetail{group: g.ID, unattended: v.unattended(now), due: state.Never}
	switch {
	case v.oldestDue == state.Never:
	case v.hasJobs():
		d.due = v.oldestDue + delay
	case v.retryDelay.partitions+v.delayed.partitions+v.window.partitions+v.isolated.partitions == 0 && !v.limited:
		d.due = v.oldestWaiting + delay // unlike oldestDue, this is exact
	default:
		d.due = v.oldestDue + delay
	}
	return d
}

// statusOf judges a group by the thresholds of the diagnosis. The caller holds the lock.
func (svc *Service) statusOf(g *GroupBacklog, d *groupDetail, demand *delivery.Demand, progressed bool, now int64) Status {
	switch {
	case g.Blocked > 0:
		return StatusBlocked
	case g.Paused || svc.state.PopMaintenance && g.Lag > 0:
		return StatusPaused
	case d.unattended && demand.Waiting == 0 && now-max(demand.LastPoll, svc.delivery.Started) >= silence:
		return StatusNoWorker
	case d.due < now-lateAfter:
		return StatusBehind
	case g.Lag > 0 || progressed:
		return StatusFlowing
	}
	return StatusIdle
}
