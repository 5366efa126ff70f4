package broker

import (
	"context"

	"queend"
	"queend/internal/job"
	"queend/internal/queue/consume"
)

// Requests and results about single jobs (docs/rules/job-rules.md).
type (
	Job          = job.Job
	JobState     = job.State
	JobScope     = job.Scope
	JobRef       = job.Ref
	JobQuery     = job.Query
	JobListQuery = job.ListQuery
	JobPage      = job.Page
	JobTotals    = job.Counts
	JobReport    = job.Report
	JobRecord    = job.Record
	JobPlace     = job.Place
	Renewal      = consume.Renewal
)

// Jobs returns the state of some jobs, after waiting for their end if the query asks for that. One that is unknown has
// no State.
func (b *Broker) Jobs(ctx context.Context, q JobQuery) ([]Job, error) { return b.jobs.Get(ctx, q) }

// ListJobs returns a page of the jobs in one state.
func (b *Broker) ListJobs(ctx context.Context, q JobListQuery) (JobPage, error) {
	return b.jobs.List(ctx, q)
}

// CountJobs counts the jobs of a queue in each state.
func (b *Broker) CountJobs(ctx context.Context, scope JobScope) (JobTotals, error) {
	return b.jobs.Count(ctx, scope)
}

// CancelJob ends a job for the group of the scope, or else for all. It returns the job for each of those groups.
func (b *Broker) CancelJob(ctx context.Context, scope JobScope, ref JobRef) ([]Job, error) {
	return b.jobs.Cancel(ctx, scope, ref)
}

// RetryJob makes a scheduled or retrying job due now, and replays a failed one to its group.
func (b *Broker) RetryJob(ctx context.Context, scope JobScope, ref JobRef, producer *string) (Job, error) {
	return b.jobs.Retry(ctx, scope, ref, producer)
}

// SetProgress stores the progress of a running job, and reports whether the job is cancelled.
func (b *Broker) SetProgress(ctx context.Context, report JobReport) (cancelled bool, err error) {
	return b.jobs.SetProgress(ctx, report)
}

// ExportJobs returns a page of the results and unusual outcomes of a queue. next is "" at the end.
func (b *Broker) ExportJobs(ctx context.Context, scope JobScope, after string) (_ []JobRecord, next string, _ error) {
	return b.jobs.Export(ctx, scope, after)
}

// ImportJobs stores those of them that are new, and returns their number.
func (b *Broker) ImportJobs(ctx context.Context, scope JobScope, records []JobRecord) (int, error) {
	return b.jobs.Import(ctx, scope, records)
}

// Renew is ExtendPartitions, and also names the jobs of the lease that are cancelled.
func (b *Broker) Renew(
	ctx context.Context, tenant queend.ID, lease string, seconds int64, only []queend.ID,
) (Renewal, error) {
	return b.consumer.Extend(ctx, tenant, lease, seconds, only)
}
