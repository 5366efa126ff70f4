package remote

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

var jobFindColumns = command.Columns{
	{"QUEUE", "the queue that has a job with the id"},
	{"PARTITION", "the partition or pool that it was pushed to"},
	{"GROUP", "each group has a line"},
	{"STATE", "also says if a running job is asked to stop"},
	{"ERROR", "its last error"},
}

func jobFindCommand(c *command.Console) *cli.Command {
	r := New(c, "job find", "ID", "find a job in all queues",
		`Looks for an id in all queues that the token may read. Exits with 6 if none has it.`+
			jobFindColumns.Help("Columns"))
	return r.Action(1, 1, func() int {
		if r.Arg(0) == "" {
			return r.UsageError(errors.New("the id of the job is empty"))
		}
		found, err := Request(r, r.FindJobs, r.Arg(0))
		if found.Partial {
			r.Note("the search has stopped at a limit, so there may be more; queend job show looks in one queue")
		}
		things := fmt.Sprintf("job with the id %q", r.Arg(0))
		return printList(r, things, jobFindColumns, found.Jobs, err, func(job *client.Job) []any {
			return []any{job.Queue, job.Partition, job.Group, jobStateCell(job), jobErrorExcerpt(job)}
		})
	})
}
