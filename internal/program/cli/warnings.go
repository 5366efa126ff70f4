package cli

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

// printWarning writes a warning of the broker to the standard error, unless it has done so before.
func (c *console) printWarning(warning string) {
	w := &c.warnings
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.printed) == maxWarnings || slices.Contains(w.printed, warning) {
		return
	}
	w.printed = append(w.printed, warning)
	if isTerminal(c.stderr) {
		fmt.Fprint(c.stderr, eraseLine) // it may show the progress
	}
	c.printError("queend", "the broker warns: %s", warning)
}
