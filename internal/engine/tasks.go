package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
)

// TaskKind is a kind of background work. No request waits for most of it, so its errors are reported in the log, and
// those of work on the disk or the bucket also in the metrics and Health.
type TaskKind uint8

const (
	Request TaskKind = iota // no task: a request, or the start or the end of the broker

	TaskFlush         // write the tail to segment files
	TaskMerge         // merge segment files
	TaskCheckpoint    // write a checkpoint
	TaskCleanup       // delete old checkpoints and the log before them
	TaskRetention     // read message times to decide what has expired
	TaskDelete        // delete segment files that are no longer needed
	TaskSpool         // drain the maintenance spool
	TaskHistory       // read the traffic history
	TaskLogSpare      // preallocate log files, and delete the surplus
	TaskDiskCheck     // measure the free disk space
	TaskDedupIndex    // build and compact the dedup index
	TaskOverflow      // read message times to decide what a full queue drops, or what has expired in it
	TaskTimers        // read the bodies of timers that are due
	TaskBackupLog     // ship the log to the bucket
	TaskBackupBase    // upload bases, and delete what has expired in the bucket
	TaskBackupCheck   // fails while the bucket lacks something that a restore needs
	TaskOffload       // move messages to the bucket
	TaskObjectCleanup // retire and delete the objects that no message is in, and mark those that copies share
	TaskObjectRead    // read offloaded messages
	TaskObjectCache   // keep those on the disk for a while

	// Health does not list these.
	TaskWheel           // end leases and delays, and advance sweeps
	TaskEphemeral       // the same for ephemeral queues
	TaskClock           // follow the system clock
	TaskKeyCheck        // check the encryption keys against offloaded messages
	TaskTimerCompaction // free the space of cancelled timers
	TaskRedrive         // move messages out of SQS dead-letter queues
	TaskSweep           // remove expired rows, pauses and keys
	TaskLosses          // log the messages that were removed unconsumed
	TaskGauges          // measure backlogs
	TaskMemoryCheck     // measure the memory of the state
	TaskPack            // pack dormant partitions
	TaskTimeouts        // fail the leases that have reached maxRunSeconds
	TaskErase           // remove what an erasure matches, and rewrite the objects with it
	TaskScrub           // take that out of the files
	TaskRuns            // report the ends of children, and cancel descendants

	// Only a cluster member has these.
	TaskReplica         // load the state, apply the leader's records, and take the lead
	TaskDigest          // hash the state
	TaskRaftTick        // drive Raft's timeouts and the members' reports
	TaskRaftEncode      // make entries of records
	TaskRaftWrite       // write the Raft log
	TaskRaftRead        // read old entries for a member that lags
	TaskRaftCleanup     // delete old entries and replicas
	TaskRaftMeasure     // measure the disk
	TaskSnapshotSend    // send the state to another member
	TaskSnapshotReceive // receive it
	taskCount
)

// taskNames appear in /health and as label values of metrics.
var taskNames = [taskCount]string{
	"request",
	"flush", "merge", "checkpoint", "cleanup", "retention", "delete", "spool", "history", "log_spare", "disk_check",
	"dedup_index", "overflow", "timers", "backup_log", "backup_base", "backup_check", "offload", "object_cleanup",
	"object_read", "object_cache", "wheel", "ephemeral", "clock", "key_check", "timer_compaction", "redrive", "sweep",
	"losses", "gauges", "memory_check", "pack", "timeouts", "erase", "scrub", "runs",
	"replica", "digest", "raft_tick", "raft_encode", "raft_write", "raft_read", "raft_cleanup",
	"raft_measure", "snapshot_send", "snapshot_receive",
}

func (j TaskKind) String() string { return taskNames[j] }

// TaskStatus is the state of one kind of background disk work.
type TaskStatus struct {
	Name     string
	Failures uint64 // failed attempts since the start
	Error    string // the error of the last attempt; "" if it succeeded
}

// Tasks runs the background tasks, and holds their status. Its lock is never held while another
// one is taken.
type Tasks struct {
	engine  *Engine
	Context context.Context // ends with Stop
	cancel  context.CancelFunc
	done    sync.WaitGroup

	bucket bool // never changes
	mu     sync.Mutex
	last   [taskCount]outcome
}

// outcome is the result of the last attempt at a task.
type outcome struct {
	err       error
	at, pause int64  // when it failed by Config.Now, and how long the task then pauses
	failures  uint64 // since the start
}

func (ts *Tasks) outcome(j TaskKind) outcome {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.last[j]
}

// Report records the outcome of one attempt at a task. Work that was
// interrupted by Close or the loss of the lead neither failed nor succeeded.
func (ts *Tasks) Report(j TaskKind, err error) {
	if errors.Is(err, ErrStopped) || errors.Is(err, ErrRetired) {
		return
	}
	ts.mu.Lock()
	before := ts.last[j]
	ts.last[j] = outcome{failures: before.failures}
	if err != nil {
		pause := min(max(2*before.pause, pauses[j].first), pauses[j].longest)
		ts.last[j] = outcome{err, ts.engine.Config.Now(), pause, before.failures + 1}
	}
	ts.mu.Unlock()
	switch {
	case err != nil:
		ts.engine.Config.Log.Error("storage: "+taskNames[j]+" failed and will be tried again", "error", err)
	case before.err != nil:
		ts.engine.Config.Log.Info("storage: " + taskNames[j] + " works again")
	}
}

// LogFailure logs an error, unless its only cause is that the member has lost the lead.
func (ts *Tasks) LogFailure(level slog.Level, text string, err error, args ...any) {
	if !errors.Is(err, ErrRetired) {
		ts.engine.Config.Log.Log(context.Background(), level, text, append(args, "error", err)...)
	}
}

// Failing reports whether the last attempt at a task failed.
func (ts *Tasks) Failing(j TaskKind) bool { return ts.outcome(j).err != nil }

// TaskFailure names a task whose last attempt has failed. The zero value means that there is none.
type TaskFailure struct{ Kind, Error string }

// FirstFailure returns the first of some tasks whose last attempt failed.
func (ts *Tasks) FirstFailure(jobs ...TaskKind) TaskFailure {
	for _, j := range jobs {
		if err := ts.outcome(j).err; err != nil {
			return TaskFailure{taskNames[j], err.Error()}
		}
	}
	return TaskFailure{}
}

// Recall takes over the failure of an earlier broker, so that the task is tried again soon.
func (ts *Tasks) Recall(f TaskFailure, now int64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	j := slices.Index(taskNames[:], f.Kind)
	ts.last[j] = outcome{errors.New(f.Error), now, pauses[j].first, ts.last[j].failures}
}

// Statuses lists the tasks of Health, even if they never failed. Those from TaskBackupLog on exist only with a bucket.
func (ts *Tasks) Statuses() []TaskStatus {
	all := make([]TaskStatus, TaskWheel)
	if !ts.bucket {
		all = all[:TaskBackupLog]
	}
	for j := range TaskKind(len(all)) {
		all[j] = TaskStatus{Name: taskNames[j], Error: ts.FirstFailure(j).Error, Failures: ts.outcome(j).failures}
	}
	return all[TaskFlush:]
}
