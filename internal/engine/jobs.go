package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
)

// Job is a kind of background work. No request waits for most of it, so its errors are reported in the log, and
// those of work on the disk or the bucket also in the metrics and Health.
type Job uint8

const (
	Request Job = iota // no job: a request, or the start or the end of the broker

	JobFlush         // write the tail to segment files
	JobMerge         // merge segment files
	JobCheckpoint    // write a checkpoint
	JobCleanup       // delete old checkpoints and the log before them
	JobRetention     // read message times to decide what has expired
	JobDelete        // delete segment files that are no longer needed
	JobSpool         // drain the maintenance spool
	JobHistory       // read the traffic history
	JobLogSpare      // preallocate log files, and delete the surplus
	JobDiskCheck     // measure the free disk space
	JobDedupIndex    // build and compact the dedup index
	JobOverflow      // read message times to decide what a full queue drops, or what has expired in it
	JobTimers        // read the bodies of timers that are due
	JobBackupLog     // ship the log to the bucket
	JobBackupBase    // upload bases, and delete what has expired in the bucket
	JobBackupCheck   // fails while the bucket lacks something that a restore needs
	JobOffload       // move messages to the bucket
	JobObjectCleanup // retire and delete the objects that no message is in, and mark those that copies share
	JobObjectRead    // read offloaded messages
	JobObjectCache   // keep those on the disk for a while

	// Health does not list these.
	JobWheel           // end leases and delays, and advance sweeps
	JobEphemeral       // the same for ephemeral queues
	JobClock           // follow the system clock
	JobKeyCheck        // check the encryption keys against offloaded messages
	JobTimerCompaction // free the space of cancelled timers
	JobRedrive         // move messages out of SQS dead-letter queues
	JobSweep           // remove expired rows, pauses and keys
	JobLosses          // log the messages that were removed unconsumed
	JobGauges          // measure backlogs
	JobMemoryCheck     // measure the memory of the state
	JobPack            // pack dormant partitions
	JobTimeouts        // fail the leases that have reached maxRunSeconds
	JobErase           // remove what an erasure matches, and rewrite the objects with it
	JobScrub           // take that out of the files

	// Only a cluster member has these.
	JobReplica         // load the state, apply the leader's records, and take the lead
	JobDigest          // hash the state
	JobRaftTick        // drive Raft's timeouts and the members' reports
	JobRaftEncode      // make entries of records
	JobRaftWrite       // write the Raft log
	JobRaftRead        // read old entries for a member that lags
	JobRaftCleanup     // delete old entries and replicas
	JobRaftMeasure     // measure the disk
	JobSnapshotSend    // send the state to another member
	JobSnapshotReceive // receive it
	jobCount
)

// jobNames appear in /health and as label values of metrics.
var jobNames = [jobCount]string{
	"request",
	"flush", "merge", "checkpoint", "cleanup", "retention", "delete", "spool", "history", "log_spare", "disk_check",
	"dedup_index", "overflow", "timers", "backup_log", "backup_base", "backup_check", "offload", "object_cleanup",
	"object_read", "object_cache", "wheel", "ephemeral", "clock", "key_check", "timer_compaction", "redrive", "sweep",
	"losses", "gauges", "memory_check", "pack", "timeouts", "erase", "scrub",
	"replica", "digest", "raft_tick", "raft_encode", "raft_write", "raft_read", "raft_cleanup",
	"raft_measure", "snapshot_send", "snapshot_receive",
}

func (j Job) String() string { return jobNames[j] }

// JobStatus is the state of one kind of background disk work.
type JobStatus struct {
	Name     string
	Failures uint64 // failed attempts since the start
	Error    string // the error of the last attempt; "" if it succeeded
}

// jobTable holds the status of every job. Its lock is never held while another
// one is taken.
type jobTable struct {
	bucket bool // never changes
	mu     sync.Mutex
	last   [jobCount]outcome
}

// outcome is the result of the last attempt at a job.
type outcome struct {
	err       error
	at, pause int64  // when it failed by Config.Now, and how long the job then pauses
	failures  uint64 // since the start
}

func (t *jobTable) outcome(j Job) outcome {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last[j]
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
	t.last[j] = outcome{failures: before.failures}
	if err != nil {
		pause := min(max(2*before.pause, pauses[j].first), pauses[j].longest)
		t.last[j] = outcome{err, e.Config.Now(), pause, before.failures + 1}
	}
	t.mu.Unlock()
	switch {
	case err != nil:
		e.Config.Log.Error("storage: "+jobNames[j]+" failed and will be tried again", "error", err)
	case before.err != nil:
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
func (t *jobTable) Failing(j Job) bool { return t.outcome(j).err != nil }

// JobFailure names a job whose last attempt has failed. The zero value means that there is none.
type JobFailure struct{ Job, Error string }

// FirstFailure returns the first of some jobs whose last attempt failed.
func (t *jobTable) FirstFailure(jobs ...Job) JobFailure {
	for _, j := range jobs {
		if err := t.outcome(j).err; err != nil {
			return JobFailure{jobNames[j], err.Error()}
		}
	}
	return JobFailure{}
}

// Recall takes over the failure of an earlier broker, so that the job is tried again soon.
func (t *jobTable) Recall(f JobFailure, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	j := slices.Index(jobNames[:], f.Job)
	t.last[j] = outcome{errors.New(f.Error), now, pauses[j].first, t.last[j].failures}
}

// Statuses lists the jobs of Health, even if they never failed. Those from JobBackupLog on exist only with a bucket.
func (t *jobTable) Statuses() []JobStatus {
	all := make([]JobStatus, JobWheel)
	if !t.bucket {
		all = all[:JobBackupLog]
	}
	for j := range Job(len(all)) {
		all[j] = JobStatus{Name: jobNames[j], Error: t.FirstFailure(j).Error, Failures: t.outcome(j).failures}
	}
	return all[JobFlush:]
}
