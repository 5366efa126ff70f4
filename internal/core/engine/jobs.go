package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
)

// Job is a kind of disk work that the broker retries when it fails. No request waits for most of
// it, so its errors are reported in the log, the metrics and Health instead.
type Job uint8

const (
	JobFlush         Job = iota // write the tail to segment files
	JobMerge                    // merge segment files
	JobCheckpoint               // write a checkpoint
	JobCleanup                  // delete old checkpoints and the log before them
	JobRetention                // read message times to decide what has expired
	JobDelete                   // delete segment files that are no longer needed
	JobSpool                    // write and drain the maintenance spool
	JobHistory                  // read the traffic history
	JobLogSpare                 // preallocate log files
	JobDiskCheck                // measure the free disk space
	JobDedupIndex               // build and compact the dedup index
	JobOverflow                 // read message times to decide what a full queue drops, or what has expired in it
	JobTimers                   // read the bodies of timers that are due
	JobBackupLog                // ship the log to the bucket
	JobBackupBase               // upload bases, and delete what has expired in the bucket
	JobOffload                  // move messages to the bucket
	JobObjectCleanup            // retire and delete the objects that no message is in, and mark those that copies share
	JobObjectRead               // read offloaded messages
	JobObjectCache              // keep those on the disk for a while
	jobCount
)

// jobNames appear in /health and as label values of metrics.
var jobNames = [jobCount]string{
	"flush", "merge", "checkpoint", "cleanup", "retention", "delete", "spool", "history", "log_spare", "disk_check",
	"dedup_index", "overflow", "timers", "backup_log", "backup_base", "offload", "object_cleanup", "object_read",
	"object_cache",
}

// JobStatus is the state of one kind of background disk work.
type JobStatus struct {
	Name     string
	Failures uint64 // failed attempts since the start
	Error    string // the error of the last attempt; "" if it succeeded
}

// jobTable holds the status of every job. Its lock is never held while another
// one is taken.
type jobTable struct {
	bucket   bool // never changes
	mu       sync.Mutex
	failures [jobCount]uint64
	last     [jobCount]error
}

// Report records the outcome of one attempt at a job. Work that was
// interrupted by Close or the loss of the lead neither failed nor succeeded.
func (e *Engine) Report(j Job, err error) {
	if errors.Is(err, ErrStopped) || errors.Is(err, ErrRetired) {
		return
	}
	t := &e.Jobs
	t.mu.Lock()
	before := t.last[j]
	t.last[j] = err
	if err != nil {
		t.failures[j]++
	}
	t.mu.Unlock()
	switch {
	case err != nil:
		e.Config.Log.Error("storage: "+jobNames[j]+" failed and will be tried again", "error", err)
	case before != nil:
		e.Config.Log.Info("storage: " + jobNames[j] + " works again")
	}
}

// LogFailure logs an error, unless its only cause is that the member has lost the lead.
func (e *Engine) LogFailure(level slog.Level, text string, err error, args ...any) {
	if !errors.Is(err, ErrRetired) {
		e.Config.Log.Log(context.Background(), level, text, append(args, "error", err)...)
	}
}

// Failing reports whether the last attempt at a job failed.
func (t *jobTable) Failing(j Job) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last[j] != nil
}

// FirstError returns the error of the first of some jobs whose last attempt failed, or "".
func (t *jobTable) FirstError(jobs ...Job) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, j := range jobs {
		if t.last[j] != nil {
			return t.last[j].Error()
		}
	}
	return ""
}

// JobFailure names a job whose last attempt has failed. The zero value means that there is none.
type JobFailure struct{ Job, Error string }

// StorageFailure returns the failure of a flush or a checkpoint, without which memory or the log would grow.
func (t *jobTable) StorageFailure() JobFailure {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, j := range [...]Job{JobFlush, JobCheckpoint} {
		if err := t.last[j]; err != nil {
			return JobFailure{jobNames[j], err.Error()}
		}
	}
	return JobFailure{}
}

// Recall takes over the failure of an earlier broker, so that the job is tried again soon.
func (t *jobTable) Recall(f JobFailure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last[slices.Index(jobNames[:], f.Job)] = errors.New(f.Error)
}

// Statuses lists every job, including those that never failed. Those from JobBackupLog on exist only with a bucket.
func (t *jobTable) Statuses() []JobStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]JobStatus, jobCount)
	if !t.bucket {
		all = all[:JobBackupLog]
	}
	for j := range all {
		all[j] = JobStatus{Name: jobNames[j], Failures: t.failures[j]}
		if err := t.last[j]; err != nil {
			all[j].Error = err.Error()
		}
	}
	return all
}
