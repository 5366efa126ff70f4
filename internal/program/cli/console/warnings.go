package console

import (
	"fmt"
	"slices"
	"sync"
)

// maxWarnings bounds the memory of a command that runs for long, such as tail.
const maxWarnings = 100

// warnings holds the broker's warnings that have been printed.
type warnings struct {
	mu      sync.Mutex // some commands make requests concurrently
	printed []string
}

// PrintWarning writes a warning of the broker to the standard error, unless it has done so before.
func (c *Console) PrintWarning(warning string) {
	w := &c.warnings
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.printed) == maxWarnings || slices.Contains(w.printed, warning) {
		return
	}
	w.printed = append(w.printed, warning)
	if IsTerminal(c.Stderr) {
		fmt.Fprint(c.Stderr, eraseLine) // it may show the progress
	}
	c.PrintError("queend", "the broker warns: %s", warning)
}
