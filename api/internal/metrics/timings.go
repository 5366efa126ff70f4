package metrics

import (
	"runtime/metrics"

	"github.com/prometheus/client_golang/prometheus"

	"queend/internal/broker"
)

var (
	jobWorked = counter("queend_job_worked_seconds_total",
		"Time that this background job has run, without its rests.", "operation")
	jobRested = counter("queend_job_rested_seconds_total",
		"Time that this background job has paused within its work, to leave room for requests.", "operation")
	jobLocked = counter("queend_job_locked_seconds_total",
		"Time that this background job has held the state lock.", "operation")
	lockWait = histogram("queend_lock_wait_seconds", "How long requests wait each time they take the state lock.")
)

// timingCollector collects the series of a broker that do not need the state lock.
type timingCollector struct{ broker func() *broker.Broker }

// Describe implements prometheus.Collector. Registry describes the families.
func (timingCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c timingCollector) Collect(to chan<- prometheus.Metric) {
	b := c.broker()
	if b == nil {
		return
	}
	t := b.Engine.Timings()
	for _, job := range t.Jobs {
		to <- jobWorked.sample(job.Worked.Seconds(), job.Name)
		to <- jobRested.sample(job.Rested.Seconds(), job.Name)
		to <- jobLocked.sample(job.Locked.Seconds(), job.Name)
	}
	to <- jobWorked.sample(collectorSeconds(), "gc")
	var count uint64
	for _, n := range t.LockWaits {
		count += n
	}
	to <- lockWait.histogramOf(&t.LockWaits, count, t.LockWaitTotal.Seconds(), 1e-6)
}

// collectorSeconds returns the time of the garbage collector, which competes with requests like any background job.
func collectorSeconds() float64 {
	sample := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}}
	metrics.Read(sample)
	return sample[0].Value.Float64()
}
