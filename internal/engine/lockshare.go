package engine

import (
	"sync/atomic"
	"time"
)

// Short holds of the state lock are not enough. If a task takes the lock again at once, each request waits for one of
// its steps or more, and an event loop all but stops until the task ends. A task that has kept a request waiting
// therefore stays away from the lock for as long as it has held it.
const (
	// shortestAbsence lets short holds add up, because a sleep takes about that long.
	shortestAbsence = time.Millisecond

	// longestAbsence bounds the effect of a hold during which the process was suspended.
	longestAbsence = 20 * time.Millisecond
)

// lockShare divides the time of the state lock between requests and each background task.
type lockShare struct {
	waiting   atomic.Int32            // requests
	backAt    [taskCount]atomic.Int64 // the uptime from which each task may take the lock
	heldSince time.Duration           // by a task; the lock guards it
	sleep     func(microseconds int64)
}

// givesWay reports whether a task leaves the lock to the requests that it has kept waiting.
func (j TaskKind) givesWay() bool {
	switch j {
	case TaskReplica, TaskWheel, TaskOverflow: // requests wait for their results
		return false
	case TaskFlush, TaskMerge, TaskDedupIndex: // they rest by themselves, unless pushes wait for them
		return false
	case TaskCheckpoint, TaskBackupBase, TaskSnapshotSend: // they include a flush
		return false
	default:
		return true
	}
}

// lockInTurn takes the lock for a background task, once requests have had their share.
func (e *Engine) lockInTurn(kind TaskKind) {
	s := &e.share
	absence := time.Duration(s.backAt[kind].Load()) - e.Uptime()
	if absence >= shortestAbsence && !e.Config.Manual {
		e.Meters.Rest(kind, func() { s.sleep(absence.Microseconds()) })
	}
	e.mu.Lock()
	s.heldSince = e.Uptime()
}

// chargeHold precedes the end of a task's hold.
func (e *Engine) chargeHold(kind TaskKind) {
	s := &e.share
	if s.waiting.Load() == 0 || !kind.givesWay() {
		return
	}
	now := e.Uptime()
	owed := max(time.Duration(s.backAt[kind].Load())-s.heldSince, 0)
	absence := min(owed+now-s.heldSince, longestAbsence)
	s.backAt[kind].Store(int64(now + absence))
}
