//go:build linux

package crash

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"queend/test/fusedisk"
)

// seed is the random seed: CRASH_SEED, or one taken from the clock.
var seed = sync.OnceValue(func() uint64 {
	if n, err := strconv.ParseUint(os.Getenv("CRASH_SEED"), 10, 64); err == nil {
		return n
	}
	return uint64(time.Now().UnixNano())
})

// span returns the duration of the open-ended tests: CRASH_TIME, or a minute.
func span(t *testing.T) time.Duration {
	t.Helper()
	text := os.Getenv("CRASH_TIME")
	if text == "" {
		return time.Minute
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("CRASH_TIME: %v", err)
	}
	return d
}

// counters collects the statistics that are printed at the end of a run.
type counters struct {
	mu     sync.Mutex
	counts map[string]map[string]int // by heading and kind
}

var total = counters{counts: map[string]map[string]int{}}

// The headings of the summary.
const (
	countRounds     = "rounds"
	countCuts       = "cuts after"
	countVariants   = "images of cuts"
	countFaults     = "faults"
	countEnds       = "processes with a fault"
	countCalls      = "calls"
	countImages     = "images"
	countViolations = "violations"
)

func (c *counters) add(heading, kind string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts[heading] == nil {
		c.counts[heading] = map[string]int{}
	}
	c.counts[heading][kind] += n
}

// print shows a line per heading.
func (c *counters) print(to io.Writer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.counts) == 0 {
		return
	}
	fmt.Fprintf(to, "seed %d (CRASH_SEED)\n", seed())
	for _, heading := range []string{countRounds, countCuts, countVariants, countFaults, countEnds, countCalls, countImages, countViolations} {
		all, parts := 0, []string{}
		for _, kind := range slices.Sorted(maps.Keys(c.counts[heading])) {
			n := c.counts[heading][kind]
			all += n
			parts = append(parts, fmt.Sprintf("%s %d", kind, n))
		}
		fmt.Fprintf(to, "%s: %d", heading, all)
		if len(parts) > 0 {
			fmt.Fprintf(to, " (%s)", strings.Join(parts, ", "))
		}
		fmt.Fprintln(to)
	}
}

// calls counts the calls of a history by outcome.
func (c *counters) calls(h *history) {
	for _, e := range h.events {
		if e.done == never {
			c.add(countCalls, "without an answer", 1)
		} else if e.done >= 0 { // of this disk
			c.add(countCalls, "answered", 1)
		}
	}
}

// filesOf returns the kind of file at a path of a disk.
func filesOf(p string) string {
	dir, name := path.Split(strings.TrimSuffix(p, ".tmp"))
	switch parts := strings.Split(p, "/"); {
	case len(parts) > 4 && parts[2] == "wal":
		return "log file"
	case len(parts) == 4 && parts[2] == "wal" && name == "clean":
		return "clean mark"
	case len(parts) == 4 && parts[2] == "wal":
		return "log generation"
	case strings.HasSuffix(name, ".base"):
		return "base"
	case strings.HasSuffix(name, ".delta"):
		return "delta"
	case strings.HasSuffix(name, ".seg"):
		return "segment"
	case strings.HasSuffix(name, ".spool"):
		return "spool"
	case strings.HasPrefix(dir, "/data/quarantine/"):
		return "quarantine"
	case dir == "/data/" && name == "FORMAT", dir == "/data/" && name == "LOCK":
		return name
	}
	return "directory"
}

// kindOf describes a step by its operation and its kind of file.
func kindOf(o *fusedisk.Step) string {
	what, _, _ := strings.Cut(o.Where(), " of ")
	kind := filesOf(o.Path)
	if o.Kind == fusedisk.OpSync || o.Kind == fusedisk.OpSyncFailed {
		if o.IsDir {
			kind = "directory"
		}
	}
	return what + " of " + kind
}
