package remote

import (
	"fmt"
	"time"

	"queend/client"
	"queend/internal/cli/command"
)

// lossesOf returns what a queue has removed before it was consumed.
func lossesOf(report *client.BacklogPage, queue string) []client.Loss {
	for _, q := range report.Queues {
		if q.Queue == queue && q.RemovedUnconsumed != nil {
			return q.RemovedUnconsumed
		}
	}
	return []client.Loss{}
}

func describeLoss(l client.Loss) string {
	what := command.Count(l.Messages, "message") + " that no group had consumed"
	switch {
	case l.Reason == "deadLetterRetentionSeconds":
		what = command.Count(l.Messages, "dead letter")
	case l.Group != nil:
		what = fmt.Sprintf("%s that group %q had not consumed", command.Count(l.Messages, "message"), *l.Group)
	}
	return fmt.Sprintf("%s removed %s, most recently %s ago", l.Reason, what, command.TimeSince(l.LastAt.String()))
}

// lossFindings explains the losses of a queue without groups, for which the broker has no diagnosis.
func (r *Remote) lossFindings(report *client.BacklogPage, queue string) (found []finding) {
	for _, l := range lossesOf(report, queue) {
		found = append(found, finding{client.Finding{
			Cause: "removed_unconsumed", Severity: "notice", Messages: l.Messages,
			Summary: "The queue's " + describeLoss(l) + ".",
			Remedy:  "They cannot be brought back. If that was not intended, start a worker or change the option.",
		}, []suggestion{r.showOptions(queue)}})
	}
	return found
}

func (r *Remote) showOptions(queue string) suggestion {
	return suggestion{"To see the queue's options", r.commandLine("queue show", nil, queue)}
}

// noteLosses points to the queues that have removed unconsumed messages in the last day. Their
// backlog is gone, so they would not otherwise seem to need attention.
func (r *Remote) noteLosses(queues []client.QueueBacklog) {
	var names []string
	for _, q := range queues {
		if len(q.RemovedUnconsumed) == 0 {
			continue
		}
		if time.Since(q.RemovedUnconsumed[0].LastAt.Time()) < 24*time.Hour {
			names = append(names, q.Queue)
		}
	}
	if len(names) > 0 {
		r.Note("%s removed messages before they were consumed; for the first, run: %s",
			command.Count(len(names), "queue"), r.commandLine("why", nil, names[0]))
	}
}
