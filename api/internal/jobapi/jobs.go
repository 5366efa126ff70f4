// Package jobapi serves the routes that follow a job by its id (docs/rules/job-rules.md).
package jobapi

import (
	"encoding/json"

	"queend"
	"queend/api/internal/httpx"
	"queend/internal/job"
)

// Routes has the routes of this package. Each is added beside its handler.
var Routes httpx.Table

// jobView is a job as all routes show it. What is not known is left out.
type jobView struct {
	ID        string `json:"id"`
	Queue     string `json:"queue"`
	Partition string `json:"partition"`
	Group     string `json:"group"`
	State     string `json:"state,omitempty"` // absent for an unknown id among several

	CancelRequested bool   `json:"cancelRequested,omitempty"`
	Attempts        int64  `json:"attempts,omitempty"`
	Failures        int64  `json:"retryCount,omitempty"`
	Error           string `json:"error,omitempty"`
	LastError       string `json:"lastError,omitempty"`
	Worker          string `json:"worker,omitempty"`

	CreatedAt      httpx.Instant `json:"createdAt,omitempty"`
	StartedAt      httpx.Instant `json:"startedAt,omitempty"`
	NextAttemptAt  httpx.Instant `json:"nextAttemptAt,omitempty"`
	LeaseExpiresAt httpx.Instant `json:"leaseExpiresAt,omitempty"`
	EndedAt        httpx.Instant `json:"endedAt,omitempty"`

	Progress   json.RawMessage `json:"progress,omitempty"`
	Result     json.RawMessage `json:"result,omitempty"`
	Payload    json.RawMessage `json:"payload,omitempty"`
	Incomplete bool            `json:"incomplete,omitempty"`

	Message      jobMessage `json:"message,omitzero"`
	DeadLetterID string     `json:"deadLetterId,omitempty"`
	TimerKey     string     `json:"timerKey,omitempty"`
}

// jobMessage is where the routes of messages find a job, or its last replay.
type jobMessage struct {
	TxnID       string `json:"transactionId"`
	Partition   string `json:"partition"`
	PartitionID string `json:"partitionId"`
	Offset      int64  `json:"offset"`
}

func jobOf(queue string, j *job.Job) jobView {
	out := jobView{
		ID: string(j.ID), Queue: queue, Partition: j.Partition, Group: j.Group, State: string(j.State),
		CancelRequested: j.CancelRequested, Attempts: j.Attempts, Failures: j.Failures,
		Error: j.Error, LastError: j.LastError, Worker: j.Worker,
		CreatedAt: httpx.Instant(j.CreatedAt), StartedAt: httpx.Instant(j.StartedAt),
		NextAttemptAt: httpx.Instant(j.NextAttemptAt), LeaseExpiresAt: httpx.Instant(j.LeaseExpiresAt),
		EndedAt:  httpx.Instant(j.EndedAt),
		Progress: j.Progress, Result: j.Result, Payload: j.Payload, Incomplete: j.Incomplete, TimerKey: j.Timer,
	}
	if j.Offset != queend.NoOffset {
		out.Message = jobMessage{string(j.Current.ID), j.Current.Partition, j.PartitionUUID.String(), int64(j.Offset)}
	}
	if !j.DeadLetter.IsZero() {
		out.DeadLetterID = j.DeadLetter.String()
	}
	return out
}

func jobsOf(queue string, all []job.Job) []jobView {
	out := make([]jobView, len(all))
	for i := range all {
		out[i] = jobOf(queue, &all[i])
	}
	return out
}

// selectorParams are the parameters that every route takes.
const selectorParams httpx.Params = "partition group"

// jobSelector has the same as members of a body.
type jobSelector struct {
	Partition string `json:"partition,omitempty"`
	Group     string `json:"group,omitempty" body:"filter"`
}

// target returns the job that a request names in its path, its parameters and its body.
func (s jobSelector) target(r *httpx.Request) (job.Scope, job.Ref, error) {
	q := &r.Query
	q.RequireValues("group")
	either := func(name, inBody string) string {
		value := q.Text(name, inBody)
		if inBody != "" && value != inBody {
			q.Reject(name, "differs from the member of the body")
		}
		return value
	}
	scope := job.Scope{Tenant: r.Tenant, Queue: r.Param("queue"), Group: either("group", s.Group)}
	ref := job.Ref{Partition: either("partition", s.Partition)}
	if id := r.OptionalParam("txn"); id != nil {
		ref.ID = []byte(*id)
	}
	return scope, ref, q.Err()
}
