package remote

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var jobWaitColumns = command.Columns{
	{"ID", "the transaction id of the job"},
	{"STATE", "how it has ended, or its state when -for ran out"},
	{"RESULT", "the first 100 characters; -json prints all"},
	{"ERROR", "its last error"},
}

func jobWaitCommand(c *command.Console) *cli.Command {
	r := New(c, "job wait", "QUEUE ID...", "wait until jobs have ended, and show their results",
		`Waits until all the jobs have ended. Exits with 0 only if all are completed, with 7 if
one has ended in another way, or else with 8 if -for has run out. Exits with 6 at once
if one is unknown.`+jobWaitColumns.Help("Columns"))
	var limit time.Duration
	r.SpanFlag(&limit, "for", "wait for at most this `SPAN` (default: without a limit)")
	return r.jobAction(math.MaxInt, jobGroupUsage, func(refs []client.JobRef) int {
		// The first look-up also reports a broker that does not respond within -timeout.
		jobs, err := Request(r, r.Jobs, refs)
		if mayBeSpooled(err) || areUnderWay(jobs) {
			jobs, err = r.waitForJobs(refs, limit, mayBeSpooled(err))
		}
		if mayBeSpooled(err) {
			r.Note("%v", err)
			return exit.Unfinished
		}
		if err != nil {
			return r.jobLookUpFailed(err)
		}
		if i := slices.IndexFunc(jobs, isUnknownJob); i >= 0 {
			r.Note("%v", refs[i].NotFound())
			return exit.Empty
		}
		printRows(r, jobWaitColumns, jobs, func(job *client.Job) []any {
			return []any{job.ID, jobStateCell(job), jsonExcerpt(job.Result), jobErrorExcerpt(job)}
		})
		switch {
		case slices.ContainsFunc(jobs, hasEndedOtherwise):
			return exit.NotCompleted
		case slices.ContainsFunc(jobs, isUnfinishedJob):
			return exit.Unfinished
		}
		return exit.OK
	})
}

func mayBeSpooled(err error) bool {
	refusal, isRefused := errors.AsType[*client.Error](err)
	return isRefused && refusal.Code == "maintenance"
}

func areUnderWay(jobs []client.Job) bool {
	return !slices.ContainsFunc(jobs, isUnknownJob) && slices.ContainsFunc(jobs, isUnfinishedJob)
}

func isUnknownJob(job client.Job) bool    { return job.State == "" }
func isUnfinishedJob(job client.Job) bool { return !job.State.Final() }
func hasEndedOtherwise(job client.Job) bool {
	return job.State.Final() && job.State != client.JobCompleted
}

// waitForJobs returns the jobs once they are final or one is unknown, or as they are after limit if -for is given.
func (r *Remote) waitForJobs(refs []client.JobRef, limit time.Duration, spooled bool) (jobs []client.Job, err error) {
	if !r.Spec.IsSet("for") {
		limit = math.MaxInt64
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	r.Progress().During("waiting", func() {
		if spooled {
			jobs, err = r.jobsAfterSpool(ctx, refs)
		}
		if !spooled || areUnderWay(jobs) {
			jobs, err = r.WaitForJobs(ctx, refs)
		}
	})
	if ctx.Err() != nil && errors.Is(err, context.DeadlineExceeded) {
		return Request(r, r.Jobs, refs)
	}
	return jobs, err
}

// jobsAfterSpool repeats a look-up until the broker can tell which jobs exist. Maintenance may include a restart.
func (r *Remote) jobsAfterSpool(ctx context.Context, refs []client.JobRef) ([]client.Job, error) {
	for {
		jobs, err := r.Jobs(ctx, refs)
		refusal, isRefused := errors.AsType[*client.Error](err)
		isFinal := isRefused && refusal.Status < http.StatusInternalServerError
		if err == nil || isFinal {
			return jobs, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Second):
		}
	}
}
