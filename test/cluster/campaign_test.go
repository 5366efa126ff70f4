//go:build linux

package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// campaign runs the histories of consecutive seeds, several at a time.
type campaign struct {
	program string
	first   int    // seed
	wanted  int    // histories with a verdict; up to as many more may be inconclusive
	out     string // keeps the histories that are not valid; "" discards them
	// planted ends the campaign at its first violation. A timeout is then none, because a busy
	// machine could cause it without the bug.
	planted bool

	mu                  sync.Mutex
	begun               int
	valid, inconclusive int
	violations          []int // seeds
	undecided           []int // seeds
	operations          map[string]int
	counts              map[string]int
	longestOutage       time.Duration
}

func (c *campaign) run(t *testing.T) {
	c.operations, c.counts = map[string]int{}, map[string]int{}
	var workers sync.WaitGroup
	for range setting(t, "PARALLEL", 6) {
		workers.Go(func() {
			for seed, ok := c.next(); ok; seed, ok = c.next() {
				t.Run(strconv.Itoa(seed), func(t *testing.T) {
					began := time.Now()
					h, violation := runHistory(t, c.program, seed)
					c.record(t, h, violation, time.Since(began))
				})
			}
		})
	}
	workers.Wait()
}

func (c *campaign) next() (seed int, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.begun >= c.wanted+min(c.inconclusive, c.wanted) || c.planted && len(c.violations) > 0 {
		return 0, false
	}
	c.begun++
	return c.first + c.begun - 1, true
}

func (c *campaign) record(t *testing.T, h *history, violation error, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.planted && errors.Is(violation, harness.ErrTimeout) {
		violation, h.meagre = nil, violation
	}
	verdict := "valid"
	switch {
	case violation != nil:
		c.violations = append(c.violations, h.seed)
		verdict, _, _ = strings.Cut("VIOLATION: "+violation.Error(), "\n")
	case h.undecided != nil:
		c.undecided = append(c.undecided, h.seed)
		verdict, _, _ = strings.Cut("UNDECIDED: "+h.undecided.Error(), "\n")
	case h.meagre != nil:
		c.inconclusive++
		verdict, _, _ = strings.Cut("inconclusive: "+h.meagre.Error(), "\n")
	default:
		c.valid++
		c.count(h)
	}
	fmt.Printf("seed %d, %d members, %.0f s, %s: %s\n", h.seed, len(h.members), took.Seconds(), strings.Join(h.faults, " "), verdict)
	if problem := cmp.Or(violation, h.undecided, h.meagre); problem != nil && c.out != "" {
		assert.Check(t, h.keep(filepath.Join(c.out, strconv.Itoa(h.seed)), problem))
	}
}

func (c *campaign) count(h *history) {
	for name, n := range h.counts {
		c.counts[name] += n
	}
	for _, cell := range h.cells {
		answered, lost := cell.Calls()
		c.operations["model: calls with a response"] += answered
		c.operations["model: calls with an unknown outcome"] += lost
	}
	c.operations["ledger: acknowledged pushes"] += h.ledger.acked
	c.operations["ledger: pushes refused with no_leader"] += h.ledger.refused
	c.operations["ledger: reads"] += h.ledger.reads
	c.operations["SQS: deletes out of order"] += h.fifo.outOfOrder
	c.operations["jobs: completions out of order"] += h.jobs.outOfOrder
	c.longestOutage = max(c.longestOutage, h.outage)
}

func (c *campaign) printSummary() {
	fmt.Printf("\n%d valid histories, %d inconclusive, %d undecided, %d violations, from SEED=%d\n",
		c.valid, c.inconclusive, len(c.undecided), len(c.violations), c.first)
	fmt.Printf("With one sick member, the last push to fail began after %.1f s at most.\n", c.longestOutage.Seconds())
	faults := map[string]int{}
	move := func(name string) {
		faults[name] = c.counts[name]
		delete(c.counts, name)
	}
	for _, f := range schedules {
		move(f.name)
	}
	for _, s := range sicknesses {
		move(s.name)
		move(s.name + ofLeader)
		move(s.name + ofFollower)
	}
	for i, table := range []map[string]int{c.operations, faults, c.counts} {
		fmt.Printf("\n%s in the valid histories:\n", []string{"Operations", "Faults", "Other counts"}[i])
		for _, name := range slices.Sorted(maps.Keys(table)) {
			fmt.Printf("%9d  %s\n", table[name], name)
		}
	}
}

func TestFaultsBreakNoPromise(t *testing.T) {
	if !isolated(t) {
		return
	}
	c := &campaign{program: build(t), first: firstSeed(t), wanted: setting(t, "HISTORIES", len(schedules)), out: os.Getenv("OUT")}
	c.run(t)
	c.printSummary()
	assert.Assert(t, len(c.violations) == 0, "the seeds %v have violations, which are kept in OUT=%s", c.violations, c.out)
	// To refute a history takes far longer than to find its order, so a bug may well end as undecided.
	assert.Assert(t, len(c.undecided) == 0, "the checker did not decide the seeds %v, which are kept in OUT=%s", c.undecided, c.out)
	assert.Assert(t, c.valid >= c.wanted, "too many histories are inconclusive: lower PARALLEL")
}

func TestEveryPlantedBugIsCaught(t *testing.T) {
	if !isolated(t) {
		return
	}
	for _, bug := range plantedBugs {
		c := &campaign{program: build(t, bug.edit), first: firstSeed(t), wanted: 3 * len(schedules), planted: true}
		if out := os.Getenv("OUT"); out != "" {
			c.out = filepath.Join(out, strings.ReplaceAll(bug.name, " ", "-"))
		}
		c.run(t)
		if assert.Check(t, len(c.violations) > 0, "no history has noticed the bug %q", bug.name) {
			fmt.Printf("CAUGHT in history %d from SEED=%d: %s\n\n", slices.Min(c.violations)-c.first+1, c.first, bug.name)
		}
	}
}
