package delivery

import "queend/internal/state"

// Memory follows the open jobs: those that were delivered and are not done. At their bound a group gets only
// retries (P8).
const (
	// MaxOpenJobs is the bound of each group.
	MaxOpenJobs = 1_000_000
	// assuredJobs is how many a group may have even if others have used up the memory for open jobs.
	assuredJobs = 1000

	jobBytes   = 200  // of a job in a span of its own, which any job may get
	trialBytes = 96   // more for a suspect that runs
	indexBytes = 1024 // of a cursor with open jobs

	// recheckCrowded is how often a group at its bound looks whether other groups have freed memory.
	recheckCrowded = state.Second
)

// jobUsage is what some spans count for.
type jobUsage struct{ open, unacked, failed, bytes int64 }

func usageOf(span *state.JobSpan) jobUsage {
	if span.Deliveries == 0 {
		return jobUsage{bytes: jobBytes}
	}
	u := jobUsage{open: span.Len(), bytes: span.Len()*jobBytes + int64(len(span.Error.String()))}
	if span.Unacked {
		u.unacked = u.open
	}
	if span.Failures > 0 {
		u.failed = u.open
	}
	if span.Losses > 1 {
		u.bytes += u.unacked * trialBytes
	}
	return u
}

// charge adds a usage to all sums, or subtracts it if sign is -1.
func (d *Dispatcher) charge(g *state.Group, x *jobIndex, u jobUsage, sign int64) {
	x.usage.open += sign * u.open
	x.usage.unacked += sign * u.unacked
	x.usage.failed += sign * u.failed
	x.usage.bytes += sign * u.bytes
	Of(g).OpenJobs += sign * u.open
	Of(g).leased += int(sign * u.unacked)
	d.OpenJobsBytes += sign * u.bytes
}

// ShortOfMemory reports whether open jobs have used up their memory.
func (d *Dispatcher) ShortOfMemory() bool { return d.OpenJobsBytes >= d.engine.Config.OpenJobsBytes }

// JobRoom returns how many more jobs a group may open.
func (d *Dispatcher) JobRoom(g *state.Group) int {
	open, affordable := Of(g).OpenJobs, (d.engine.Config.OpenJobsBytes-d.OpenJobsBytes)/jobBytes
	return int(max(min(MaxOpenJobs-open, affordable), assuredJobs-open, 0))
}

// IsCrowded reports whether new jobs of a group wait for the bound of open jobs.
func (d *Dispatcher) IsCrowded(g *state.Group) bool {
	return Of(g).crowded.Len() > 0 && d.JobRoom(g) == 0
}

// callCrowded examines some of the partitions that have waited for room. Each claim calls the next.
func (d *Dispatcher) callCrowded(g *state.Group) {
	for n := min(Of(g).crowded.Len(), maxCalled); n > 0 && d.JobRoom(g) > 0; n-- {
		if p := d.state.Partitions.Get(Of(g).crowded.take()); p != nil {
			d.UpdateReadiness(p, g)
		}
	}
}
