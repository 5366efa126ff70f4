package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"queend/internal/state"
)

// All background jobs share one budget of time. While no request waits, that is half of the CPUs, and it shrinks to
// a third of that as requests wait longer. The jobs that are at work get equal parts, and rest for the remainder. (A
// thread of idle priority would be simpler, but a busy neighbour could starve it while it holds the state lock.)
const (
	// LongWait is the wait of a request at which the budget is smallest.
	LongWait = 4 * time.Millisecond

	// MaxRest is how long a lone job then rests, as a multiple of the time worked.
	MaxRest = 2

	// waitMemory is the time in which the budget grows back.
	waitMemory = state.Second

	// stepGap is how long after its rest a job still counts as being at work.
	stepGap = state.Second / 20
)

// cpuBudget is safe for concurrent use.
type cpuBudget struct {
	cpus    int          // for all jobs together; never changes
	longest atomic.Int64 // wait since pressure was updated

	mu        sync.Mutex
	pressure  float64 // from 0 without waits to 1 at LongWait
	updated   int64
	busyUntil [taskCount]int64
}

// NoteWait reports that a request has waited for the state lock, or for the others in its commit batch.
func (b *cpuBudget) NoteWait(wait time.Duration) {
	if int64(wait) > b.longest.Load() { // losing a race only loses one sample
		b.longest.Store(int64(wait))
	}
}

// RestAfter returns how long a job must rest after it has worked until now. One that is late need not share with the
// others, but it still leaves half of the time to requests that wait.
func (b *cpuBudget) RestAfter(job TaskKind, worked, now int64, late bool) (rest int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	faded := b.pressure - float64(max(now-b.updated, 0))/float64(waitMemory)
	latest := float64(b.longest.Swap(0)) / float64(LongWait)
	b.pressure, b.updated = min(max(faded, latest), 1), now

	factor := b.pressure
	if !late {
		factor = b.jobsPerCPU(job, now)*(1+MaxRest*b.pressure) - 1
	}
	rest = int64(factor * float64(worked))
	b.busyUntil[job] = now + rest + stepGap
	return rest
}

// jobsPerCPU counts a job and the others that are at work.
func (b *cpuBudget) jobsPerCPU(job TaskKind, now int64) float64 {
	jobs := 1
	for other, until := range b.busyUntil {
		if TaskKind(other) != job && until > now {
			jobs++
		}
	}
	return max(float64(jobs)/float64(b.cpus), 1)
}
