package remote

import (
	"strings"

	"queend/client"
	"queend/internal/cli/command"
)

// printAttempt prints an attempt of a job's history as a heading, under which its log and its error are indented.
func printAttempt(c *command.Console, a *client.JobAttempt) {
	facts := []string{"started " + a.StartedAt}
	if a.Worker != "" {
		facts[0] += " by " + a.Worker
	}
	if a.Outcome != "" {
		facts = append(facts, strings.TrimSpace(a.Outcome+" "+a.EndedAt))
	}
	c.Printf("\nattempt %d: %s\n", a.Attempt, command.Escape(strings.Join(facts, ", ")))
	for _, entry := range a.Log {
		printIndented(c, entry.At, entry.Line)
	}
	if a.Error != "" {
		printIndented(c, "error:", a.Error)
	}
}

// printIndented keeps the lines of a text, such as a stack. It indents the later ones further, so that none can pass
// for a heading or for another entry.
func printIndented(c *command.Console, label, text string) {
	prefix := "  " + command.Escape(label) + " "
	for line := range strings.SplitSeq(strings.TrimRight(text, "\r\n"), "\n") {
		line = strings.ReplaceAll(strings.TrimSuffix(line, "\r"), "\t", "    ")
		c.Printf("%s%s\n", prefix, command.Escape(line))
		prefix = "    "
	}
}
