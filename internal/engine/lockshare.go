package engine

import (
	"sync/atomic"
	"time"
)

// Short holds of the state lock are not enough. If a job takes the lock again at once, each request waits for one of
// its steps or more, and an event loop all but stops until the job ends. A job that has kept a request waiting
// therefore stays away from the lock for as long as it has held it.
const (
	// shortestAbsence lets short holds add up, because a sleep takes about that long.
	shortestAbsence = time.Millisecond

	// longestAbsence bounds the effect of a hold during which the process was suspended.
	longestAbsence = 20 * time.Millisecond
)

// lockShare divides the time of the state lock between requests and each background job.
type lockShare struct {
	waiting   atomic.Int32           // requests
	backAt    [jobCount]atomic.Int64 // the uptime from which each job may take the lock
	heldSince time.Duration          // by a job; the lock guards it
	sleep     func(microseconds int64)
}

// givesWay reports whether a job leaves the lock to the requests that it has kept waiting.
func (j Job) givesWay() bool {
	switch j {
	case JobReplica, JobWheel, JobOverflow: // requests wait for their results
		return false
	case JobFlush, JobMerge, JobDedupIndex: // they rest by themselves, unless pushes wait for them
		return false
	case JobCheckpoint, JobBackupBase, JobSnapshotSend: // they include a flush
		return false
	default:
		return true
	}
}

// lockInTurn takes the lock for a background job, once requests have had their share.
func (e *Engine) lockInTurn(job Job) {
	s := &e.share
	absence := time.Duration(s.backAt[job].Load()) - e.Uptime()
	if absence >= shortestAbsence && !e.Config.Manual {
		e.Meters.Rest(job, func() { s.sleep(absence.Microseconds()) })
	}
	e.mu.Lock()
	s.heldSince = e.Uptime()
}

// chargeHold precedes the end of a job's hold.
func (e *Engine) chargeHold(job Job) {
	s := &e.share
	if s.waiting.Load() == 0 || !job.givesWay() {
		return
	}
	now := e.Uptime()
	owed := max(time.Duration(s.backAt[job].Load())-s.heldSince, 0)
	absence := min(owed+now-s.heldSince, longestAbsence)
	s.backAt[job].Store(int64(now + absence))
}
