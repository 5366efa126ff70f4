package broker

import (
	"errors"
	"sync"
)

// job is a kind of disk work that the broker repeats when it fails. Nobody
// waits for most of it, so its errors are reported here: in the log, in the
// metrics and in Health.
type job uint8

const (
	jobFlush      job = iota // write the tail to segment files
	jobMerge                 // merge segment files
	jobCheckpoint            // write a checkpoint
	jobCleanup               // delete old checkpoints and the log before them
	jobRetention             // read message times to decide what has expired
	jobDelete                // delete segment files that are no longer needed
	jobSpool                 // write and drain the maintenance spool
	jobHistory               // read the traffic history
	jobLogSpare              // preallocate log files
	jobDiskCheck             // measure the free disk space
	jobCount
)

// jobNames appear in /health and as label values of metrics.
var jobNames = [jobCount]string{
	"flush", "merge", "checkpoint", "cleanup", "retention", "delete", "spool", "history", "log_spare", "disk_check",
}

// JobStatus is the state of one kind of background disk work.
type JobStatus struct {
	Name     string
	Failures uint64 // failed attempts since the start
	Error    string // of the last attempt; "" when it succeeded
}

// jobTable holds the status of every job. Its lock is never held while another
// one is taken.
type jobTable struct {
	mu       sync.Mutex
	failures [jobCount]uint64
	last     [jobCount]error
}

// report records the outcome of one attempt at a job. Work that was
// interrupted by Close neither failed nor succeeded.
func (e *engine) report(j job, err error) {
	if errors.Is(err, errStopped) {
		return
	}
	t := &e.jobs
	t.mu.Lock()
	before := t.last[j]
	if t.last[j] = err; err != nil {
		t.failures[j]++
	}
	t.mu.Unlock()
	switch {
	case err != nil:
		e.cfg.Log.Error("storage: "+jobNames[j]+" failed and will be tried again", "error", err)
	case before != nil:
		e.cfg.Log.Info("storage: " + jobNames[j] + " works again")
	}
}

// failing reports whether the last attempt at a job failed.
func (t *jobTable) failing(j job) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last[j] != nil
}

// statuses lists every job, including those that never failed.
func (t *jobTable) statuses() []JobStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]JobStatus, jobCount)
	for j := range all {
		all[j] = JobStatus{Name: jobNames[j], Failures: t.failures[j]}
		if err := t.last[j]; err != nil {
			all[j].Error = err.Error()
		}
	}
	return all
}
