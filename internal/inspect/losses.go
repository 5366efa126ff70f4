package inspect

import (
	"fmt"
	"slices"
	"strings"

	"queend/internal/queue/retention"
	"queend/internal/state"
)

// lossMemory is for how long the diagnosis mentions a loss.
const lossMemory = state.Day

var lossRemedies = map[retention.LossReason]string{
	retention.ByRetention: "Raise retentionSeconds, or use completedRetentionSeconds, " +
		"which waits for every group.",
	retention.ByMaxWaitTime: "Raise maxWaitTimeSeconds, or set it to 0.",
	retention.ByDropOldest: "Raise the queue's limit, or set overflow to reject, " +
		"so that the producers wait instead.",
	retention.ByDeadLetterRetention: "Replay dead letters sooner, or raise deadLetterRetentionSeconds.",
}

// removedUnconsumed names what the group has lost, and what was lost while the queue had no group.
func (e *evidence) removedUnconsumed([]Finding) *Finding {
	f := &Finding{Cause: CauseRemovedUnconsumed, Severity: SeverityNotice}
	var sentences []string
	remedies := []string{"They cannot be brought back. If that was not intended, keep the workers running, and fast enough."}
	for _, l := range e.losses {
		if l.Group != e.group && l.Group != "" || e.now-l.Last >= lossMemory {
			continue
		}
		f.Messages, f.Since = f.Messages+l.Messages, max(f.Since, l.Last)
		sentences = append(sentences, fmt.Sprintf("The queue's %s has removed %s, most recently %s ago.",
			l.Reason, lostMessages(&l), span(e.now-l.Last)))
		if remedy := lossRemedies[l.Reason]; !slices.Contains(remedies, remedy) {
			remedies = append(remedies, remedy)
		}
	}
	if f.Messages == 0 {
		return nil
	}
	f.Summary, f.Remedy = strings.Join(sentences, " "), strings.Join(remedies, " ")
	return f
}

func lostMessages(l *retention.Loss) string {
	switch {
	case l.Reason == retention.ByDeadLetterRetention:
		return count(l.Messages, "dead letter")
	case l.Group == "":
		return count(l.Messages, "message") + " while the queue had no group"
	}
	return count(l.Messages, "message") + " that the group had not consumed"
}
