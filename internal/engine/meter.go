package engine

import (
	"context"
	"runtime/pprof"
	"sync"
	"time"
)

// Meters count the time of the background jobs. Time counts for the job whose goroutine spends it, so the flush within
// a checkpoint counts for the checkpoint. They can be read while the state lock is stuck.
type Meters struct {
	// now is not Config.Now, because most holds of the lock are shorter than its microsecond. Only rests depend on it.
	now  func() time.Duration
	jobs [jobCount]meter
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

// JobTimes is the elapsed time that the goroutines of a job have spent, including a round that is under way.
type JobTimes struct {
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
	times   JobTimes
	through time.Duration   // the moment up to which times is counted
	active  [activities]int // the goroutines in each activity since then
}

// count brings the times of a job up to date and returns them. It then adds goroutines to an activity.
func (ms *Meters) count(j Job, a activity, goroutines int) JobTimes {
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

func (ms *Meters) during(j Job, a activity, fn func()) {
	ms.count(j, a, 1)
	defer ms.count(j, a, -1)
	fn()
}

// Run counts a round of a job, and gives the calling goroutine the job's profile label for good.
func (ms *Meters) Run(j Job, round func()) {
	pprof.SetGoroutineLabels(jobLabels[j])
	ms.during(j, running, round)
}

// Rest counts a part of a round as rest.
func (ms *Meters) Rest(j Job, sleep func()) { ms.during(j, resting, sleep) }

// jobLabels are made once, because some jobs of a cluster run for every commit.
var jobLabels = func() (all [jobCount]context.Context) {
	for j, name := range jobNames {
		all[j] = pprof.WithLabels(context.Background(), pprof.Labels("job", name))
	}
	return all
}()

// jobTimes returns the times of the jobs that this broker has.
func (e *Engine) jobTimes() (all []JobTimes) {
	for j := JobFlush; j < jobCount; j++ {
		isStep := j == JobCleanup || j == JobDiskCheck || j == JobObjectCleanup || j == JobObjectCache // of another job
		needsCluster := j >= JobReplica && e.Replica == nil
		if isStep || needsCluster {
			continue
		}
		times := e.Meters.count(j, running, 0)
		times.Name = jobNames[j]
		all = append(all, times)
	}
	return all
}

type jobKey struct{}

// WithJob marks a context as that of a job, for code that requests and jobs share.
func WithJob(ctx context.Context, j Job) context.Context { return context.WithValue(ctx, jobKey{}, j) }

// JobOf returns the job of a context, or Request.
func JobOf(ctx context.Context) Job {
	j, _ := ctx.Value(jobKey{}).(Job)
	return j
}
