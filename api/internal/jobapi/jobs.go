// Package jobapi serves the routes that follow a job by its id (docs/rules/job-rules.md).
package jobapi

import (
	"queend"
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/job"
)

// Routes has the routes of this package. Each is added beside its handler.
var Routes httpx.Table

func jobOf(queue string, j *job.Job) wire.Job {
	out := wire.Job{
		ID: string(j.ID), Queue: queue, Partition: j.Partition, Group: j.Group, State: wire.JobState(j.State),
		CancelRequested: j.CancelRequested, Attempts: j.Attempts, RetryCount: j.Failures, Error: j.Error,
		LastError: j.LastError, Worker: j.Worker, CreatedAt: wire.Instant(j.CreatedAt).String(),
		StartedAt: wire.Instant(j.StartedAt).String(), NextAttemptAt: wire.Instant(j.NextAttemptAt).String(),
		LeaseExpiresAt: wire.Instant(j.LeaseExpiresAt).String(), EndedAt: wire.Instant(j.EndedAt).String(),
		Progress: j.Progress, Result: j.Result, Payload: j.Payload, Incomplete: j.Incomplete, TimerKey: j.Timer,
		Name: j.Name,
	}
	if j.Offset != queend.NoOffset {
		out.Message = wire.JobMessage{
			TransactionID: string(j.Current.ID), Partition: j.Current.Partition, PartitionID: j.PartitionUUID.String(),
			Offset: int64(j.Offset),
		}
	}
	if !j.DeadLetter.IsZero() {
		out.DeadLetterID = j.DeadLetter.String()
	}
	for i := range j.History {
		out.History = append(out.History, attemptOf(&j.History[i]))
	}
	return out
}

func attemptOf(a *job.Attempt) wire.JobAttempt {
	out := wire.JobAttempt{
		Attempt: a.Number, Outcome: string(a.Outcome), Worker: a.Worker, Error: a.Error,
		StartedAt: wire.Instant(a.StartedAt).String(), EndedAt: wire.Instant(a.EndedAt).String(),
	}
	for _, line := range a.Log {
		out.Log = append(out.Log, wire.JobLogLine{At: wire.Instant(line.Time).String(), Line: line.Text})
	}
	return out
}

func jobsOf(queue string, all []job.Job) []wire.Job {
	out := make([]wire.Job, len(all))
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
