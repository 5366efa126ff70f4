package transfer

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

const undoOrder = "In each partition the restored messages keep their order. They come after the messages that " +
	"were pushed before the restore, and those that are pushed during it may lie between them."

// undoSummary is what queue restore prints with -json.
type undoSummary struct {
	Queue   string         `json:"queue"`
	DryRun  bool           `json:"dryRun"`
	Changes []undoneChange `json:"changes"`
	Order   string         `json:"order"`
}

type undoneChange struct {
	Entry  string `json:"entry"`
	Action string `json:"action"`
	Time   string `json:"time"`
	undoCounts
}

func (u *undo) summary(sources []*source) undoSummary {
	out := undoSummary{Queue: u.queue, DryRun: u.dryRun, Changes: []undoneChange{}, Order: undoOrder}
	for _, s := range sources {
		out.Changes = append(out.Changes, undoneChange{s.ID, s.Action, s.Time.String(), s.counts})
	}
	return out
}

// describe completes a sentence that begins with "restore".
func (u *undo) describe(sources []*source) string {
	var parts []string
	for _, s := range sources {
		lost := command.Count(s.counts.Messages, "message")
		if s.deletes() {
			lost = "the options, the groups, " + command.Count(s.counts.DeadLetters, "dead letter") + ", " + lost
		}
		parts = append(parts, fmt.Sprintf("%s and %s of queue %q from before %s",
			lost, command.Count(s.counts.Timers, "timer"), u.queue, s.change))
	}
	return strings.Join(parts, ", and ")
}

// report prints the counts and the order. It returns the exit code of success.
func (u *undo) report(sources []*source, verb string) int {
	if u.JSON {
		u.PrintJSON(u.summary(sources))
		return exit.OK
	}
	say := func(text string) { u.Printf("%s\n", command.Paragraph(u.Width, "", text)) }
	pending := map[string]int{}
	for i, s := range sources {
		say(verb + " " + u.describe(sources[i:i+1]))
		for group, n := range s.counts.Pending {
			pending[group] += n
		}
	}
	for _, group := range slices.Sorted(maps.Keys(pending)) {
		say(fmt.Sprintf("group %q had not completed %s", group, command.Count(pending[group], "message")))
	}
	say(undoOrder)
	return exit.OK
}
