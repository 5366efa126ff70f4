package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// shownRows is how many rows of a timeline, and how many of a job's waits, job show prints.
const shownRows = 20

// shownJob is the output of job show.
type shownJob struct {
	client.Job
	Parent       wire.JobName            `json:"parent,omitzero"`
	WaitsFor     []timelineRow           `json:"waitsFor,omitempty"`
	UnusedEvents int                     `json:"unusedEvents,omitempty"`
	Children     map[client.JobState]int `json:"children,omitempty"`

	timeline []timelineRow
}

// addJournal adds what the journal of a job says.
func (r *Remote) addJournal(job *shownJob, ref client.JobRef) error {
	journal, children, err := r.journalAndChildren(ref)
	job.Parent, job.timeline, job.Children = journal.Parent, timelineOf(&journal), map[client.JobState]int{}
	for _, row := range job.timeline {
		if row.isOpen && !job.State.Final() {
			job.WaitsFor = append(job.WaitsFor, row)
		}
		if row.Status == eventUnused {
			job.UnusedEvents++
		}
	}
	for _, child := range children {
		job.Children[child.State]++
	}
	return err
}

// waitsWithoutEnd reports whether no time ends the waits of a suspended job. Its next attempt is then only the horizon
// of timers, at which it is suspended again (WF5).
func (job *shownJob) waitsWithoutEnd() bool {
	hasTime := func(wait timelineRow) bool { return wait.Until != 0 }
	return job.State == client.JobSuspended && len(job.WaitsFor) > 0 && !slices.ContainsFunc(job.WaitsFor, hasTime)
}

// addJournalRows adds to the facts of job show.
func (job *shownJob) addJournalRows(t *command.Table) {
	if job.Parent.ID != "" {
		t.Row("parent", jobName(client.JobRef{Queue: job.Parent.Queue, ID: job.Parent.ID}))
	}
	for i, row := range job.WaitsFor {
		if i == shownRows {
			t.Row("waits for", fmt.Sprint(len(job.WaitsFor)-i, " more"))
			break
		}
		t.Row("waits for", describeWait(&row))
	}
	if job.UnusedEvents > 0 {
		t.Row("unused events", job.UnusedEvents)
	}
	var counts []string
	for _, state := range jobStates {
		if n := job.Children[client.JobState(state)]; n > 0 {
			counts = append(counts, fmt.Sprint(n, " ", state))
		}
	}
	if len(counts) > 0 {
		t.Row("children", strings.Join(counts, ", "))
	}
}

func describeWait(row *timelineRow) string {
	switch row.Kind {
	case client.EntryWait:
		return strings.TrimPrefix(row.Status, "for ")
	case client.EntryChildren:
		return fmt.Sprintf("children %q, %s", row.Name, row.Status)
	}
	return fmt.Sprintf("sleep %q %s", row.Name, row.Status)
}

var jobStepColumns = command.Columns{
	{"TIME", "when the broker has recorded it"},
	{"KIND", "step, sleep, wait, received (the end of a wait), children or event"},
	{"NAME", "of the step or the event"},
	{"STATUS", "what has become of it"},
	{"VALUE", "the first 100 characters of its value or its error; -json prints all"},
}

func timelineCells(row *timelineRow) []any {
	style := command.Plain
	if row.isOpen || row.Error != "" {
		style = command.Yellow
	}
	status := command.Excerpt(style.Cell(row.Status))
	return []any{row.At, row.Kind, row.Name, status, valueOrError(row.value, row.Error)}
}

func valueOrError(value []byte, failure string) any {
	if failure != "" {
		return command.Excerpt(command.Truncate(failure, 100))
	}
	return jsonExcerpt(value)
}

// printTimeline prints the newest rows of a timeline. more says how to see the others.
func (r *Remote) printTimeline(rows []timelineRow, most int, more string) {
	if len(rows) > most {
		r.Note("these are the last %d of %d steps and events; %s shows more", most, len(rows), more)
	}
	printRows(r, jobStepColumns, rows[max(len(rows)-most, 0):], timelineCells)
}

func jobStepsCommand(c *command.Console) *cli.Command {
	r := New(c, "job steps", "QUEUE ID", "show the steps and events of a job on a timeline",
		`Lists the newest steps and events of a job, the oldest first. Exits with 6 if it has
none, or is unknown.`+jobStepColumns.Help("Columns"))
	n := 100
	r.IntFlag(&n, "n", "maximum number of lines")
	return r.jobAction(2, jobGroupUsage, func(refs []client.JobRef) int {
		if err := command.InRange("n", n, 1, math.MaxInt32); err != nil {
			return r.UsageError(err)
		}
		journal, err := Request(r, r.Journal, refs[0])
		if err != nil {
			return r.jobLookUpFailed(err)
		}
		rows := timelineOf(&journal)
		if len(rows) == 0 {
			r.Note("%s has no steps or events", jobName(refs[0]))
			return exit.Empty
		}
		r.printTimeline(rows, n, "a larger -n")
		return exit.OK
	})
}

var jobChildColumns = command.Columns{
	{"QUEUE", "the queue of the child"},
	{"ID", "its transaction id"},
	{"STATE", "its state now, or the one in which its parent has seen it end"},
	{"VALUE", "the first 100 characters of its result or its error; -json prints all"},
}

func jobChildrenCommand(c *command.Console) *cli.Command {
	r := New(c, "job children", "QUEUE ID", "list the children of a job",
		`Lists the unfinished children of a job, and then the others in the order of their
pushes. Exits with 6 if there are none, or the job is unknown.`+jobChildColumns.Help("Columns"))
	var state string
	n := 100
	r.StringFlag(&state, "state", "list only the children in this `STATE`, such as running or failed")
	r.IntFlag(&n, "n", "maximum number of lines")
	return r.jobAction(2, jobGroupUsage, func(refs []client.JobRef) int {
		err := cmp.Or(r.NotEmpty("state"), command.OneOf("state", state, jobStates...),
			command.InRange("n", n, 1, math.MaxInt32))
		if err != nil {
			return r.UsageError(err)
		}
		_, children, err := r.journalAndChildren(refs[0])
		if err != nil {
			return r.jobLookUpFailed(err)
		}
		if state != "" {
			children = slices.DeleteFunc(children, func(child childRow) bool { return string(child.State) != state })
		}
		things := strings.TrimSpace(state + " children of " + jobName(refs[0]))
		return printList(r, things, jobChildColumns, firstRows(r, children, n), nil, childCells)
	})
}

func childCells(child *childRow) []any {
	value := valueOrError(child.Result, child.Error)
	if child.ValueOmitted {
		value = command.Excerpt("(omitted)")
	}
	return []any{child.Queue, child.ID, jobColours[child.State].Cell(child.State), value}
}

func jobSendCommand(c *command.Console) *cli.Command {
	r := New(c, "job send", "QUEUE ID EVENT [VALUE]", "send an event to a job",
		`Stores an event for a job, and wakes the job if it waits for one. An event that comes
before the wait is kept. Exits with 1 if the job has ended and is no dead letter.`+command.ValueHelp("VALUE"))
	var event client.JobEvent
	r.StringFlag(&event.ID, "id", "the job ignores the event if it has had one with this `ID`")
	readValue, refsOf := r.ValueFlag("VALUE"), r.jobFlags(jobGroupUsage)
	return r.Action(3, 4, func() int {
		refs, err := refsOf(r.Args[1:2])
		event.Name = r.Arg(2)
		if event.Name == "" {
			err = errors.New("the name of the event is empty")
		}
		if err = cmp.Or(err, r.NotEmpty("id")); err != nil {
			return r.UsageError(err)
		}
		if len(r.Args) == 4 {
			if event.Value, err = readValue(r.Arg(3)); err != nil {
				return r.Failed(err)
			}
		}
		number, err := Read(r, func(ctx context.Context) (int64, error) { return r.SendEvent(ctx, refs[0], event) })
		if err != nil {
			return r.Failed(err)
		}
		return r.Result(wire.EventStored{Number: number}, "stored %q as event %d of %s",
			event.Name, number, jobName(refs[0]))
	})
}

// planRetryFrom says what a retry from a step would do, or why it cannot.
func (r *Remote) planRetryFrom(ref client.JobRef, step string) (string, error) {
	journal, err := Request(r, r.Journal, ref)
	if err != nil {
		return "", err
	}
	steps := slices.DeleteFunc(journal.Entries, func(entry client.JournalEntry) bool {
		return entry.Kind == client.EntryEvent || entry.Kind == client.EntryChild || entry.Kind == client.EntryReceived
	})
	i := slices.IndexFunc(steps, func(entry client.JournalEntry) bool { return entry.Name == step })
	if i < 0 {
		return "", fmt.Errorf("%s has no step %q; queend job steps lists its steps", jobName(ref), step)
	}
	return fmt.Sprintf("forget step %q and %s of %s, and run them again",
		step, command.Count(len(steps)-i-1, "later step"), jobName(ref)), nil
}
