package inspect

import (
	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/queue/retention"
	"queend/internal/state"
)

// Status sums up the condition of a group or a queue in one word. A greater one is worse.
type Status uint8

// The statuses.
const (
	StatusIdle        Status = iota
	StatusFlowing            // messages are waiting or were consumed lately, and nothing is wrong
	StatusNoGroup            // the queue has messages but no group
	StatusStartedLate        // the group has passed over all that is stored
	StatusBehind             // a message could have been delivered a minute ago, and is neither done nor a long job
	StatusStalled            // workers take messages, but do not finish them
	StatusFull               // pushes are refused
	StatusPaused
	StatusNoWorker
	StatusBlocked // see standing.blocked
)

// String returns the word that the API uses.
func (s Status) String() string {
	return [...]string{
		"idle", "flowing", "no_group", "started_late", "behind", "stalled", "full", "paused", "no_worker", "blocked",
	}[s]
}

// NeedsAttention reports whether somebody should look. That is so whenever the diagnosis has a problem.
func (s Status) NeedsAttention() bool { return s >= StatusNoGroup }

// groupDetail is what a condition needs from a survey. It has no pointer, which would keep a deleted queue in memory.
type groupDetail struct {
	groupID      queend.GroupID
	due          int64 // when the oldest deliverable message became deliverable, or state.Never
	runningSince int64 // when the oldest long job began, or state.Never

	hasLag, isBlocked, isCrowded bool
	isUnattended                 bool // see survey.unattended
	skippedAll                   bool // the group began after all stored messages, and has had no other
	onlyPausedKeys               bool // they hold the whole lag
}

// delayOf returns how long a queue holds its messages back.
func delayOf(o *state.Options) int64 { return max(o.DelayedProcessing, o.WindowBuffer) * state.Second }

// detailOf extracts the details from a survey. delay is the result of delayOf.
func detailOf(g *state.Group, v *survey, delay, now int64) groupDetail {
	d := groupDetail{
		groupID: g.ID, due: state.Never, runningSince: state.Never,
		hasLag: v.lag > 0, isBlocked: v.blocked > 0, isCrowded: v.crowded.partitions > 0,
		isUnattended:   v.unattended(now),
		skippedAll:     v.passed.partitions > 0 && !v.delivered && v.lag == 0,
		onlyPausedKeys: v.lag > 0 && v.pausedKeys.messages == v.lag,
	}
	switch {
	case v.oldestDue == state.Never:
	case v.hasJobs():
		d.due = v.oldestDue + delay
	case v.retryDelay.partitions+v.delayed.partitions+v.window.partitions+v.isolated.partitions == 0 && !v.limited:
		d.due = v.oldestWaiting + delay // unlike oldestDue, this is exact
	default:
		d.due = v.oldestDue + delay
	}
	if v.running.partitions > 0 {
		d.runningSince = v.running.example.stillSince()
	}
	if v.jobs.running.partitions > 0 {
		d.runningSince = min(d.runningSince, v.jobs.running.example.jobs.running.Claimed)
	}
	return d
}

// moment is the part of a condition that all groups share.
type moment struct {
	now, brokerStarted              int64
	popMaintenance, pushMaintenance bool
	memoryFull                      bool
	expiringByGroup                 map[queend.GroupID]expiringWorkers
}

// currentMoment reads the moment. The caller holds the lock.
func (svc *Service) currentMoment() moment {
	now := svc.engine.Now()
	return moment{
		now: now, brokerStarted: svc.delivery.Started,
		popMaintenance: svc.state.PopMaintenance, pushMaintenance: svc.state.Maintenance,
		memoryFull: svc.engine.Memory.Level() >= engine.MemoryFull, expiringByGroup: svc.findExpiring(now),
	}
}

// condition decides the status of a group, and the severities of its findings. A diagnosis makes it from a new survey,
// and the backlog report and the metrics from the last measurement.
type condition struct {
	moment
	groupDetail
	paused      bool
	demand      delivery.Demand
	progress    float64 // messages per second
	full        retention.Reached
	dropsOldest bool
	boundsRuns  bool // the queue has maxRunSeconds
}

// conditionOf adds what is current to the details of a group. The caller holds the lock.
func (svc *Service) conditionOf(g *state.Group, d *groupDetail, at *moment) condition {
	q := g.Queue
	return condition{
		moment: *at, groupDetail: *d, paused: g.Paused(at.now), demand: delivery.DemandOf(g),
		progress: delivery.Of(g).Progress.PerSecond(at.now, max(g.Created, q.Created, at.brokerStarted)),
		full:     svc.capacity.Full(q), dropsOldest: q.Options.DropOldest, boundsRuns: q.Options.MaxRunSeconds > 0,
	}
}

func (c *condition) status() Status {
	switch {
	case c.isBlocked:
		return StatusBlocked
	case c.paused, c.popMaintenance, c.heldByKeys():
		return StatusPaused
	case c.lacksWorker():
		return StatusNoWorker
	case c.pushMaintenance:
		return StatusPaused
	case c.refusesPushes(), c.memoryFull:
		return StatusFull
	case c.hangs(), c.isCrowded, c.losesLeases():
		return StatusStalled
	case c.due <= c.now-lateAfter:
		return StatusBehind
	case c.skippedAll:
		return StatusStartedLate
	case c.hasLag, c.progress > 0:
		return StatusFlowing
	}
	return StatusIdle
}

// heldByKeys reports whether paused keys have stopped the whole group. Between two pushes to other keys they hold the
// whole lag too, but then the group makes progress.
func (c *condition) heldByKeys() bool { return c.onlyPausedKeys && c.progress == 0 }

func (c *condition) lacksWorker() bool {
	return c.isUnattended && c.demand.Waiting == 0 && c.now-max(c.demand.LastPoll, c.brokerStarted) >= silence
}

func (c *condition) refusesPushes() bool { return c.full.Option != "" && !c.dropsOldest }

// hangs reports whether a job has run for very long, while nothing says that it may or will ever end it.
func (c *condition) hangs() bool { return !c.boundsRuns && c.runningSince <= c.now-hangsAfter }

func (c *condition) losesLeases() bool {
	return c.hasLag && c.expiringByGroup[c.groupID].count > 0
}

// Trouble is a group that needs attention, or a queue without groups that does.
type Trouble struct {
	Tenant       queend.ID
	Queue, Group string
	Status       Status
}

// Troubled returns what needs attention in all tenants. It measures nothing, so call Gauges first.
func (svc *Service) Troubled() (all []Trouble) {
	svc.engine.Locked(func() {
		pace, at := pacer{svc: svc, now: svc.engine.Now()}, svc.currentMoment()
		var row QueueBacklog
		for _, q := range svc.state.Queues {
			at.now = pace.now
			svc.fillBacklog(&row, q, &at)
			if len(row.Groups) == 0 && row.Status.NeedsAttention() {
				all = append(all, Trouble{q.Tenant, q.Name, "", row.Status})
			}
			for i := range row.Groups {
				if g := &row.Groups[i]; g.Status.NeedsAttention() {
					all = append(all, Trouble{q.Tenant, q.Name, g.Group, g.Status})
				}
			}
			pace.step(1 + len(row.Groups))
		}
	})
	return all
}
