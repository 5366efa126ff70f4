package remote

import (
	"cmp"
	"fmt"
	"math"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// jobStates are in the order of a job's life.
var jobStates = []string{
	"scheduled", "waiting", "running", "retrying", "suspended",
	"completed", "failed", "expired", "cancelled", "skipped", "done",
}

var jobCountColumns = command.Columns{
	{"STATE", "a value for -state"},
	{"JOBS", "how many are in it; with a +, there may be more"},
}

var jobColumns = command.Columns{
	{"ID", "the transaction id of the job"},
	{"PARTITION", "the partition or pool that it was pushed to"},
	{"STATE", "also says if a running job is asked to stop"},
	{"ATTEMPTS", "its deliveries, if they are known"},
	{"CREATED", "when it was pushed"},
	{"NEXT", "when it is due; shown if a job is scheduled, suspended or waits for a retry"},
	{"WORKER", "who has run it last; shown if that is known"},
	{"PROGRESS", "the first 100 characters; -json prints all"},
	{"ERROR", "its last error"},
}

func jobListCommand(c *command.Console) *cli.Command {
	r := New(c, "job list", "QUEUE", "count the jobs in each state, or list those in one",
		`Counts the jobs of a queue in each state. With -state it lists the jobs in that state,
and exits with 6 if there are none.`+jobCountColumns.Help("Columns")+jobColumns.Help("Columns with -state"))
	var query client.JobQuery
	var state string
	n := 100
	r.StringFlag(&state, "state", "list the jobs in this `STATE`, such as waiting, running or failed")
	r.StringFlag(&query.Group, "group", jobGroupUsage)
	r.IntFlag(&n, "n", "maximum number of jobs")
	return r.Action(1, 1, func() int {
		err := cmp.Or(r.NotEmpty("state", "group"), command.OneOf("state", state, jobStates...),
			command.InRange("n", n, 1, math.MaxInt32))
		if err != nil {
			return r.UsageError(err)
		}
		query.Queue, query.State = r.Arg(0), client.JobState(state)
		if state == "" {
			return r.countJobs(query)
		}
		jobs, err := collect(r, n, func(after string, limit int) ([]client.Job, string, error) {
			query.After, query.Limit = after, limit
			page, err := Request(r, r.ListJobs, query)
			return page.Jobs, page.NextAfter, err
		})
		return printList(r, fmt.Sprintf("%s jobs in queue %q", state, query.Queue), jobColumns, jobs, err, jobCells)
	})
}

func jobCells(job *client.Job) []any {
	var attempts any = "-"
	if job.Attempts > 0 {
		attempts = job.Attempts
	}
	return []any{
		job.ID, job.Partition, jobStateCell(job), command.Detail(attempts),
		command.Detail(command.OrDash(job.CreatedAt)), command.Optional(job.NextAttemptAt),
		command.Optional(job.Worker), jsonExcerpt(job.Progress), jobErrorExcerpt(job),
	}
}

// jobCount is a row of the counts.
type jobCount struct {
	State   client.JobState `json:"state"`
	Jobs    int64           `json:"jobs"`
	Partial bool            `json:"partial,omitempty"`
}

func (r *Remote) countJobs(query client.JobQuery) int {
	query.Counts = true
	page, err := Request(r, r.ListJobs, query)
	if err != nil {
		return r.Failed(err)
	}
	var counts []jobCount
	for _, name := range jobStates {
		state := client.JobState(name)
		isSampled := state == client.JobCompleted || state == client.JobSkipped || state == client.JobDone // J9
		counts = append(counts, jobCount{state, page.Counts[state], isSampled && page.CountsPartial})
	}
	printRows(r, jobCountColumns, counts, func(count *jobCount) []any {
		if count.Partial {
			return []any{count.State, fmt.Sprint(count.Jobs, "+")}
		}
		return []any{count.State, count.Jobs}
	})
	return exit.OK
}
