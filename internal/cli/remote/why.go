package remote

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/state"
)

const whyDescription = `Explains for each group of a queue why its messages do or do not move. A finding is
a problem, which needs somebody to act, or a notice, which explains a wait. It comes
with its remedy, and with the command that fixes it or shows more. Commands that
remove or pass over messages ask before they do.

Without QUEUE it lists the groups whose backlog needs attention, the worst first.

If the queue and the group exist, the exit code is 0 whatever is found. With -json,
"healthy" is false for a group that has a problem.`

func WhyCommand(c *command.Console) *cli.Command {
	r := New(c, "why", "[QUEUE]", "explain why a queue is stuck, and how to fix it",
		whyDescription+attentionColumns.Help("Columns without QUEUE")+statuses.Help("Statuses"))
	var group string
	r.StringFlag(&group, "group", "examine only this group")
	return r.Action(0, 1, func() int {
		if err := r.NotEmpty("group"); err != nil {
			return r.UsageError(err)
		}
		switch {
		case len(r.Args) == 0 && group != "":
			return r.UsageError(errors.New("name a queue to examine the group in; queend group show lists a group's queues"))
		case len(r.Args) == 0:
			return r.listAttention()
		}
		code, err := exit.OK, r.why(r.Arg(0), group)
		if err != nil {
			code = r.Failed(err)
		}
		if err == nil || errors.As(err, new(unknownQueueError)) {
			r.noteTimersDue(r.Arg(0))
		}
		return code
	})
}

// whyHint returns a clause that points to why if that has something to explain about an
// empty pop, and otherwise "".
func (r *Remote) whyHint(queue, group string) string {
	d, err := Request(r, r.Diagnose, client.Subscription{Queue: queue, Group: group})
	if err != nil || d.Healthy && d.Lag == 0 {
		return ""
	}
	return "; for the reason, run: " + r.commandLine("why", []string{"-group", group}, queue)
}

// diagnosis is the broker's diagnosis with the commands for each finding.
type diagnosis struct {
	client.Diagnosis
	Findings []finding `json:"findings"`
}

type finding struct {
	client.Finding
	Commands []suggestion `json:"commands"`
}

func (r *Remote) why(queue, group string) error {
	q, err := r.findQueue(queue)
	if err != nil {
		return err
	}
	settings, err := decodeOptions(q.Options)
	if err != nil {
		return err
	}
	groups := []client.Group{{Name: group}}
	if group == "" {
		if groups, err = r.groupsOf(queue); err != nil {
			return err
		}
	}
	if len(groups) == 0 {
		report, err := r.backlogs(queue)
		if err != nil {
			return err
		}
		r.printDiagnosis(r.diagnoseUnread(&q, settings, &report))
	}
	for i, g := range groups {
		s := client.Subscription{Queue: queue, Group: g.Name}
		found, err := Request(r, r.Diagnose, s)
		if lacksResource(err) && group == "" {
			continue // deleted since it was listed
		} else if err != nil {
			return r.nameMissingGroup(s, err)
		}
		if g.Where == "" && slices.ContainsFunc(found.Findings, func(f client.Finding) bool { return f.Cause == "filtered" }) {
			if g, err = r.findSubscription(s); err != nil { // -group has only named it
				return err
			}
		}
		d, advice := diagnosis{Diagnosis: found}, advisor{r, s, settings, filterArgument(&g)}
		stray := found.NeverConsumed && state.OrQueueMode(s.Group) != state.QueueMode // nobody has typed that name
		for _, f := range found.Findings {
			commands := advice.commandsFor(&f)
			if f.AdvisesParallel {
				commands = append(commands, advice.configure("If the messages need no order", "delivery=parallel"))
			}
			if stray && (f.Cause == "no_worker" || f.Cause == "started_late") {
				commands = append(commands, advice.onGroup("To delete the group, if its name was a typo or nobody needs it", "delete"))
				stray = false // one offer is enough
			}
			d.Findings = append(d.Findings, finding{f, commands})
		}
		if i > 0 && !r.JSON {
			r.Printf("\n")
		}
		r.printDiagnosis(d)
	}
	return nil
}

// diagnoseUnread covers a queue without groups, for which the broker has no diagnosis.
func (r *Remote) diagnoseUnread(q *client.QueueDetail, settings options, report *client.BacklogPage) diagnosis {
	f := client.Finding{
		Cause: "no_group", Severity: "problem", Messages: q.Totals.Total,
		Summary: "No worker has popped from this queue, so it has no consumer group.",
		Remedy: "Start a worker. If one is running, check the name of the queue that it pops from. " +
			"A named group gets the stored messages only if its first pop sends subscriptionMode=all.",
	}
	d := client.Diagnosis{Queue: q.Name, Lag: q.Totals.Total, NeverConsumed: true}
	if len(report.Queues) == 1 {
		d.Status = report.Queues[0].Status
	}
	if limit := settings.number("maxMessages"); limit > 0 && q.Totals.Total >= limit {
		f.Summary += fmt.Sprintf(" The queue is full: its maxMessages is %d.", limit)
	} else if d.Status == "full" {
		f.Summary += " The queue is full, so pushes are refused."
		if limit := settings.number("maxBytes"); limit > 0 {
			f.Summary += fmt.Sprintf(" Its maxBytes is %d.", limit)
		}
	}
	if pauses := r.pauses(); pauses != "" {
		f.Summary += " Also, " + pauses + "."
	} else if q.Totals.Total == 0 {
		f.Severity = "notice"
	}
	workers := suggestion{"To see where the workers poll", r.commandLine("workers", nil)}
	d.Healthy = f.Severity != "problem"
	return diagnosis{
		d,
		slices.Concat([]finding{{f, []suggestion{workers}}}, memoryFindings(report), r.lossFindings(report, q.Name)),
	}
}

// memoryFindings has the broker's warning about its memory, if there is one.
func memoryFindings(report *client.BacklogPage) []finding {
	if report.MemoryWarning == "" {
		return nil
	}
	warning, remedy, _ := strings.Cut(report.MemoryWarning, "; ")
	f := client.Finding{
		Cause: "memory", Severity: "notice",
		Summary: "This concerns all queues: " + warning + ".", Remedy: "To make room, " + remedy + ".",
	}
	return []finding{{f, []suggestion{}}}
}

func (r *Remote) printDiagnosis(d diagnosis) {
	if r.JSON {
		r.PrintJSON(d)
		return
	}
	heading := fmt.Sprintf("queue %q", d.Queue)
	if d.Group != "" {
		heading = fmt.Sprintf("group %q on %s", d.Group, heading)
	}
	left := command.Count(d.Lag, "message") + " left"
	if j := d.Jobs; j != (client.JobCounts{}) {
		left += fmt.Sprintf(" (%s ready, %d running, %d delayed)", command.Count(j.Ready, "job"), j.Running, j.Delayed)
	}
	title := command.Paragraph(r.Width, "", heading+": "+left)
	r.Printf("%s\n", r.PaintFirst(title, command.Bold, heading))
	colours := map[string]command.Style{"problem": command.Red, "ok": command.Green}
	for _, f := range d.Findings {
		colour := cmp.Or(colours[f.Severity], command.Yellow)
		summary := command.Paragraph(r.Width, "  ", f.Severity+": "+f.Summary)
		r.Printf("\n%s\n", r.PaintFirst(summary, colour, f.Severity+":"))
		if f.Severity != "ok" {
			r.Printf("%s\n", command.Paragraph(r.Width, "  ", f.Remedy))
		}
		for _, s := range f.Commands {
			r.Printf("%s\n%s\n", command.Paragraph(r.Width, "  ", s.Purpose+":"),
				r.Pasteable(r.Width, "    ", s.Command))
		}
	}
}
