package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

func JobCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "job", "follow, cancel and retry jobs",
		"Works on jobs, which are messages that are named by their queue and transaction id.",
		jobListCommand(c), jobFindCommand(c), jobShowCommand(c), jobStepsCommand(c), jobChildrenCommand(c),
		jobWaitCommand(c), jobSendCommand(c), jobCancelCommand(c), jobRetryCommand(c))
}

const jobGroupUsage = "consumer group; needed if the queue has several"

// jobAction is Action for a command whose arguments are a queue and up to most ids. It adds -group and -partition.
func (r *Remote) jobAction(most int, groupUsage string, run func(refs []client.JobRef) int) *cli.Command {
	refsOf := r.jobFlags(groupUsage)
	return r.Action(2, most, func() int {
		refs, err := refsOf(r.Args[1:])
		if err != nil {
			return r.UsageError(err)
		}
		return run(refs)
	})
}

// jobFlags adds -group and -partition, and returns the function that names jobs of the queue in the first argument.
func (r *Remote) jobFlags(groupUsage string) func(ids []string) ([]client.JobRef, error) {
	var group, partition string
	r.StringFlag(&group, "group", groupUsage)
	r.StringFlag(&partition, "partition", "the partition or pool that it was pushed to; needed if several have the id")
	return func(ids []string) (refs []client.JobRef, err error) {
		if err := r.NotEmpty("group", "partition"); err != nil {
			return nil, err
		}
		for _, id := range ids {
			if id == "" {
				return nil, errors.New("the id of the job is empty")
			}
			refs = append(refs, client.JobRef{Queue: r.Arg(0), ID: id, Partition: partition, Group: group})
		}
		return refs, nil
	}
}

func jobName(ref client.JobRef) string { return fmt.Sprintf("job %q of queue %q", ref.ID, ref.Queue) }

var jobColours = map[client.JobState]command.Style{
	client.JobRunning: command.Cyan, client.JobRetrying: command.Yellow, client.JobCompleted: command.Green,
	client.JobFailed: command.Red, client.JobExpired: command.Red, client.JobSuspended: command.Cyan,
}

func jobStateCell(job *client.Job) command.Styled {
	if job.CancelRequested {
		return command.Yellow.Cell(job.State + ", cancel requested")
	}
	return jobColours[job.State].Cell(job.State)
}

func jobShowCommand(c *command.Console) *cli.Command {
	r := New(c, "job show", "QUEUE ID", "show the state, result and history of a job",
		`Shows what the broker knows of a job, with its payload, and its last attempts with
their errors and logs. For a job with steps it also shows the last of those, what it
waits for, its parent, and its children by state. Exits with 6 if it is unknown.`)
	return r.jobAction(2, jobGroupUsage, func(refs []client.JobRef) int {
		refs[0].WithPayload, refs[0].WithHistory = true, true
		found, err := Request(r, r.Job, refs[0])
		if err != nil {
			return r.jobLookUpFailed(err)
		}
		job := shownJob{Job: found}
		err = r.addJournal(&job, refs[0])
		if r.JSON {
			r.PrintJSON(&job)
		} else {
			r.printJob(&job)
		}
		if err != nil {
			return r.Failed(fmt.Errorf("its steps could not be read: %w", err))
		}
		return exit.OK
	})
}

// jobLookUpFailed is Failed with the exit code for a job or a queue that does not exist.
func (r *Remote) jobLookUpFailed(err error) int {
	if lacksResource(err) {
		r.Note("%v", err)
		return exit.Empty
	}
	return r.Failed(err)
}

func (r *Remote) printJob(job *shownJob) {
	t := r.NewTable(nil)
	row := func(name, value string) {
		if value != "" {
			t.Row(name, value)
		}
	}
	t.Row("state", jobStateCell(&job.Job))
	job.addJournalRows(t)
	row("group", job.Group)
	row("partition", job.Partition)
	if job.Attempts > 0 {
		t.Row("attempts", job.Attempts)
	}
	if job.RetryCount > 0 {
		t.Row("retries charged", job.RetryCount)
	}
	row("worker", job.Worker)
	row("created", job.CreatedAt)
	row("started", job.StartedAt)
	row("lease expires", job.LeaseExpiresAt)
	if !job.waitsWithoutEnd() {
		row("next attempt", job.NextAttemptAt)
	}
	row("ended", job.EndedAt)
	row("error", job.Error)
	row("worker's error", job.LastError)
	row("dead letter", job.DeadLetterID)
	row("timer", job.TimerKey)
	if job.Message.TransactionID != job.ID {
		row("replayed as", job.Message.TransactionID)
	}
	row("progress", command.Compact(job.Progress))
	row("result", command.Compact(job.Result))
	row("payload", command.Compact(job.Payload))
	t.Flush()
	if len(job.timeline) > 0 {
		r.Printf("\n")
		r.printTimeline(job.timeline, shownRows, "queend job steps")
	}
	for i := range job.History {
		printAttempt(r.Console, &job.History[i])
	}
}

// jsonExcerpt is the cell of a JSON value that may be missing.
func jsonExcerpt(value json.RawMessage) any {
	return command.Excerpt(command.OrDash(command.PayloadText(value)))
}

func jobErrorExcerpt(job *client.Job) any {
	return command.Excerpt(command.OrDash(command.Truncate(job.Error, 100)))
}

func jobCancelCommand(c *command.Console) *cli.Command {
	r := New(c, "job cancel", "QUEUE ID", "cancel a job",
		`Cancels a job, so that it does not start and is not retried. The worker of a running
job is asked to stop, and may still complete it. Exits with 1 if the job has ended in
another way.`+ConfirmHelp)
	g := r.guard()
	return r.jobAction(2, "cancel it for this consumer group alone (default: for all)", func(refs []client.JobRef) int {
		ref := refs[0]
		plan := "cancel " + jobName(ref)
		if ref.Group != "" {
			plan += fmt.Sprintf(" for group %q", ref.Group)
		}
		// Unlike the cancel, a look-up is refused if the queue has several groups and none is named.
		job, err := Request(r, r.Job, ref)
		switch {
		case err == nil:
			plan += fmt.Sprintf(", which is %s", job.State)
		case ref.Group == "" && HasStatus(err, http.StatusBadRequest):
			plan += " for all groups"
		default:
			return r.Failed(err)
		}
		preview := map[string]any{"queue": ref.Queue, "id": ref.ID, "dryRun": true}
		return g.run(plan, preview, func() int { return r.cancelJob(ref) })
	})
}

func (r *Remote) cancelJob(ref client.JobRef) int {
	job, err := Request(r, r.CancelJob, ref)
	if err != nil {
		return r.Failed(err)
	}
	isRunning := job.CancelRequested
	for _, g := range job.Groups {
		isRunning = isRunning || g.CancelRequested
		if len(job.Groups) > 1 && g.State != client.JobCancelled {
			r.Note("for group %q it is %s", g.Group, g.State)
		}
	}
	switch {
	case isRunning:
		return r.Result(&job, "asked the worker of %s to stop", jobName(ref))
	case job.State == client.JobCancelled:
		return r.Result(&job, "cancelled %s", jobName(ref))
	case r.JSON:
		r.PrintJSON(&job)
	}
	return r.Failed(fmt.Errorf("%s was not cancelled, because it is already %s", jobName(ref), job.State))
}

func jobRetryCommand(c *command.Console) *cli.Command {
	r := New(c, "job retry", "QUEUE ID", "run a scheduled, retrying, suspended or failed job now",
		`Makes a scheduled or retrying job due now, or replays a failed one to its group with
a new retry budget. Its finished steps do not run again. Wakes a suspended job, and ends
its sleeps and timeouts. Exits with 1 if the job is in another state.

With -from the command shows what it would do and asks. Without a terminal it then
needs -yes.`)
	var from string
	r.StringFlag(&from, "from", "forget this `STEP` and all later ones, so that they run again")
	g := r.guard()
	return r.jobAction(2, jobGroupUsage, func(refs []client.JobRef) int {
		if err := r.NotEmpty("from"); err != nil {
			return r.UsageError(err)
		}
		ref := refs[0]
		if from == "" && !g.dryRun { // a plain retry destroys nothing
			return r.retryJob(ref, "")
		}
		job, err := Request(r, r.Job, ref)
		plan := "retry " + jobName(ref)
		if err == nil && from != "" {
			plan, err = r.planRetryFrom(ref, from)
		}
		if err != nil {
			return r.Failed(err)
		}
		preview := map[string]any{"queue": ref.Queue, "id": ref.ID, "dryRun": true}
		return g.run(fmt.Sprintf("%s; it is %s", plan, job.State), preview, func() int { return r.retryJob(ref, from) })
	})
}

func (r *Remote) retryJob(ref client.JobRef, from string) int {
	job, err := Read(r, func(ctx context.Context) (client.Job, error) {
		if from == "" {
			return r.RetryJob(ctx, ref)
		}
		return r.RetryJobFrom(ctx, ref, from)
	})
	if err != nil {
		return r.Failed(err)
	}
	return r.Result(&job, "retried %s, which is now %s", jobName(ref), job.State)
}
