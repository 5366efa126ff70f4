package engine

import (
	"context"
	"runtime/pprof"
	"sync"
	"time"
)

// Meters count the time of the background tasks. Time counts for the task whose goroutine spends it, so the flush
// within a checkpoint counts for the checkpoint. They can be read while the state lock is stuck.
type Meters struct {
	// now is not Config.Now, because most holds of the lock are shorter than its microsecond. Only rests depend on it.
	now  func() time.Duration
	jobs [taskCount]meter
}

// MetersOf returns the meters of a configuration. All brokers of its later copies share them, so the counters of a
// cluster member survive a reload.
func MetersOf(c *Config) *Meters {
	if c.meters == nil {
		start := time.Now()
		c.meters = &Meters{now: func() time.Duration { return time.Since(start) }}
	}
	return c.meters
}

// TaskTimes is the elapsed time that the goroutines of a task have spent, including a round that is under way.
type TaskTimes struct {
	Name   string
	Worked time.Duration // in rounds, without the rests
	Rested time.Duration
	Locked time.Duration // the part of Worked with the state lock
}

type activity uint8

const (
	running activity = iota
	resting
	holding
	activities
)

type meter struct {
	mu      sync.Mutex
	times   TaskTimes
	through time.Duration   // the moment up to which times is counted
	active  [activities]int // the goroutines in each activity since then
}

// count brings the times of a task up to date and returns them. It then adds goroutines to an activity.
func (ms *Meters) count(j TaskKind, a activity, goroutines int) TaskTimes {
	m := &ms.jobs[j]
	m.mu.Lock()
	defer m.mu.Unlock()
	passed := ms.now() - m.through
	m.through += passed
	idle := min(m.active[resting], m.active[running]) // the broker also rests outside of rounds, when it closes
	m.times.Worked += passed * time.Duration(m.active[running]-idle)
	m.times.Rested += passed * time.Duration(idle)
	m.times.Locked += passed * time.Duration(m.active[holding])
	m.active[a] += goroutines
	return m.times
}

func (ms *Meters) during(j TaskKind, a activity, fn func()) {
	ms.count(j, a, 1)
	defer ms.count(j, a, -1)
	fn()
}

// Run counts a round of a task, and gives the calling goroutine the task's profile label for good.
func (ms *Meters) Run(j TaskKind, round func()) {
	pprof.SetGoroutineLabels(jobLabels[j])
	ms.during(j, running, round)
}

// Rest counts a part of a round as rest.
func (ms *Meters) Rest(j TaskKind, sleep func()) { ms.during(j, resting, sleep) }

// jobLabels are made once, because some tasks of a cluster run for every commit.
var jobLabels = func() (all [taskCount]context.Context) {
	for j, name := range taskNames {
		all[j] = pprof.WithLabels(context.Background(), pprof.Labels("job", name))
	}
	return all
}()

// times returns the times of the tasks that this broker has.
func (ts *Tasks) times() (all []TaskTimes) {
	for j := TaskFlush; j < taskCount; j++ {
		// Of another task.
		isStep := j == TaskCleanup || j == TaskDiskCheck || j == TaskObjectCleanup || j == TaskObjectCache
		needsCluster := j >= TaskReplica && ts.engine.Replica == nil
		if isStep || needsCluster {
			continue
		}
		times := ts.engine.Meters.count(j, running, 0)
		times.Name = taskNames[j]
		all = append(all, times)
	}
	return all
}

type taskKey struct{}

// WithTask marks a context as that of a task, for code that requests and tasks share.
func WithTask(ctx context.Context, j TaskKind) context.Context {
	return context.WithValue(ctx, taskKey{}, j)
}

// TaskOf returns the task of a context, or Request.
func TaskOf(ctx context.Context) TaskKind {
	j, _ := ctx.Value(taskKey{}).(TaskKind)
	return j
}
