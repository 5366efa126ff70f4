package wire

import (
	"encoding/json"
	"slices"
)

// JobState is the stage of a job for one group.
type JobState string

// The states of a job. Those from JobCompleted on are final.
const (
	JobScheduled JobState = "scheduled" // it is delayed, or its timer has not fired
	JobWaiting   JobState = "waiting"
	JobRunning   JobState = "running"
	JobRetrying  JobState = "retrying"  // it was delivered, and will be again
	JobSuspended JobState = "suspended" // it sleeps, or waits for an event or its children
	JobCompleted JobState = "completed"
	JobFailed    JobState = "failed" // it has no retries left
	JobExpired   JobState = "expired"
	JobCancelled JobState = "cancelled"
	JobSkipped   JobState = "skipped" // a seek, a skip or a filter has passed it, or it was removed
	JobDone      JobState = "done"    // it has ended before an upgrade or an import, and nothing says how
)

// Final reports whether a job in this state runs again only after a seek or a replay.
func (s JobState) Final() bool {
	return !slices.Contains([]JobState{"", JobScheduled, JobWaiting, JobRunning, JobRetrying, JobSuspended}, s)
}

// Job is what the broker knows of a job. What it does not know is zero.
type Job struct {
	ID        string   `json:"id"`
	Queue     string   `json:"queue"`
	Partition string   `json:"partition"`
	Group     string   `json:"group"`
	State     JobState `json:"state,omitempty"` // absent for an unknown id among several
	Name      string   `json:"name,omitempty"`  // of a named job, if the payload was asked for

	CancelRequested bool   `json:"cancelRequested,omitempty"` // it is running, and its worker should stop
	Attempts        int64  `json:"attempts,omitempty"`
	RetryCount      int64  `json:"retryCount,omitempty"` // the failures that were charged to the retry budget
	Error           string `json:"error,omitempty"`
	LastError       string `json:"lastError,omitempty"` // the worker's, if Error is the broker's
	Worker          string `json:"worker,omitempty"`

	CreatedAt      string `json:"createdAt,omitempty" schema:"time"`
	StartedAt      string `json:"startedAt,omitempty" schema:"time"`
	NextAttemptAt  string `json:"nextAttemptAt,omitempty" schema:"time"`
	LeaseExpiresAt string `json:"leaseExpiresAt,omitempty" schema:"time"`
	EndedAt        string `json:"endedAt,omitempty" schema:"time"`

	Progress   json.RawMessage `json:"progress,omitempty"`
	Result     json.RawMessage `json:"result,omitempty"` // not in a listing
	Payload    json.RawMessage `json:"payload,omitempty"`
	History    []JobAttempt    `json:"history,omitempty"`    // if it was asked for
	Incomplete bool            `json:"incomplete,omitempty"` // the response had no room for those four

	// Message is the job's message, or its last replay, for as long as the queue retains it.
	Message      JobMessage `json:"message,omitzero"`
	DeadLetterID string     `json:"deadLetterId,omitempty"`
	TimerKey     string     `json:"timerKey,omitempty"`

	// Groups is set by a cancel, for each group that it concerns. The document has it in CancelledJob.
	Groups []JobOfGroup `json:"groups,omitempty" schema:"-"`
}

// JobAttempt is one delivery of a job.
type JobAttempt struct {
	Attempt   int64  `json:"attempt"` // from 1; a retry of a dead letter begins anew
	Outcome   string `json:"outcome,omitempty" enum:"running completed failed postponed lost"`
	StartedAt string `json:"startedAt" schema:"time"`
	EndedAt   string `json:"endedAt,omitempty" schema:"time"`
	Worker    string `json:"worker,omitempty"`
	Error     string `json:"error,omitempty"`

	Log []JobLogLine `json:"log,omitempty"`
}

// JobLogLine is a line that the worker of an attempt has logged.
type JobLogLine struct {
	At   string `json:"at" schema:"time"`
	Line string `json:"line"`
}

// JobMessage is where the routes of messages find a job, or its last replay.
type JobMessage struct {
	TransactionID string `json:"transactionId"`
	Partition     string `json:"partition"`
	PartitionID   string `json:"partitionId"`
	Offset        int64  `json:"offset"`
}

// JobOfGroup is the state of a job for one group.
type JobOfGroup struct {
	Group           string   `json:"group"`
	State           JobState `json:"state"`
	CancelRequested bool     `json:"cancelRequested,omitempty"`
}

// JobList has a job for each id of a request.
type JobList struct {
	Jobs []Job `json:"jobs"`
}

// FoundJobs are the jobs with one id, one for each group, without their payloads, progress and results.
type FoundJobs struct {
	Jobs    []Job `json:"jobs"`
	Partial bool  `json:"partial,omitempty"` // the search has stopped at a limit
}

// ProgressStored is the response to a report of progress.
type ProgressStored struct {
	Success   bool `json:"success"`
	Cancelled bool `json:"cancelled"` // the worker should stop
}

// LogStored is the response to lines for the log of a job.
type LogStored struct {
	ProgressStored
	Stored int `json:"stored"` // the first so many lines; the others are cut
}
