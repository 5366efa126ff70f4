package remote

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/internal/cli/command"
)

func TestNoSeekIsAdvisedForDamagedJobs(t *testing.T) {
	a := advisor{r: New(&command.Console{}, "why", "", "", ""), options: options{"delivery": "parallel"}}
	for partition, want := range map[string]int{"Default": 1, "a/~p5": 1, "ordered": 2} {
		commands := a.commandsFor(&client.Finding{Cause: "damaged", Partition: &partition})
		assert.Equal(t, len(commands), want)
		assert.Assert(t, strings.Contains(commands[0].Command, "group skip"))
	}
}
