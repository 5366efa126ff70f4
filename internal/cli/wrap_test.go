package cli

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestTheHelpOfACommandIsWrappedToTheTerminal(t *testing.T) {
	help := func(width int, line string) string {
		c, screen := onScreen(width)
		run(c, strings.Fields(line))
		return screen.String()
	}
	for _, line := range []string{"help timer cancel", "help queue configure", "queue purge -help", "timer -help"} {
		wrapped := help(80, line)
		assert.Assert(t, widestLine(wrapped) <= 80, wrapped)
		assert.DeepEqual(t, strings.Fields(wrapped), strings.Fields(help(0, line)))
	}
}
