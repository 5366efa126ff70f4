//go:build linux

package crash

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"queend/internal/job"
	"queend/internal/job/journal"
)

// runsState is what an image holds of runsScript, in the words of that.
type runsState struct {
	states, journals [2]string // of a and b
	children         string
}

func runsAfter(last int64) (s runsState) {
	of := 0
	for _, step := range runsScript[:last+1] {
		if step.of == "b" {
			of = 1
		}
		if step.state != "" {
			s.states[of] = step.state
		}
		entries, replaces := strings.CutPrefix(step.entries, "= ")
		if replaces {
			s.journals[of] = ""
		}
		s.journals[of] = strings.TrimSpace(s.journals[of] + " " + entries)
		if step.children != "" {
			s.children = strings.TrimPrefix(step.children, "none")
		}
	}
	return s
}

// checkRuns checks that each call is whole or absent, and that the new broker does what the cut has left undone: it
// reports each child once, cancels the descendants and loses no wake (WF3 to WF8).
func (c *checker) checkRuns() {
	ctx := context.Background()
	possible := possibleStates(c.certain, "runs", runsAfter)
	if slices.Equal(possible, []runsState{{}}) || !c.must("settle", c.r.settleRuns(ctx)) {
		return
	}
	both := []job.Ref{{ID: []byte("a")}, {ID: []byte("b")}}
	jobs, err := c.r.b.Jobs.Get(ctx, job.Query{Scope: runScope(runsQueue), Jobs: both})
	c.must("look-up", err)
	var got runsState
	for i := range jobs {
		if jobs[i].State != "" {
			got.states[i], got.journals[i] = string(jobs[i].State), c.readJournal(both[i])
		}
	}
	if got.states[0] != "" { // so both queues exist
		got.children = c.unfinishedChildren()
		c.checkWaitingRuns(runsQueue, got.states[0]+got.states[1])
		c.checkWaitingRuns(childrenQueue, got.children)
	}
	if !slices.Contains(possible, got) {
		c.fail("the runs are %q, possible: %q", got, possible)
	}
}

// readJournal sorts the ends of children, which are the last entries, because a cancel reaches them in any order.
func (c *checker) readJournal(ref job.Ref) string {
	query := job.JournalQuery{Report: job.Report{Scope: runScope(runsQueue), Ref: ref}}
	page, err := c.r.b.Jobs.Journal(context.Background(), query)
	c.must("journal", err)
	var entries []string
	for _, x := range page.Entries {
		text := journal.KindNames[x.Kind]
		if x.Number != 0 {
			text += fmt.Sprint(":", x.Number)
		}
		if x.State+x.Value != "" {
			text += "=" + x.State + x.Value
		}
		entries = append(entries, text)
	}
	first := slices.IndexFunc(page.Entries, func(x journal.Entry) bool { return x.Kind == journal.Child })
	if first >= 0 {
		slices.Sort(entries[first:])
	}
	return strings.Join(entries, " ")
}

func (c *checker) unfinishedChildren() string {
	counts, err := c.r.b.Jobs.Count(context.Background(), runScope(childrenQueue))
	if !c.must("count", err) {
		return ""
	}
	var states []string
	for _, s := range job.States {
		if !s.Final() {
			states = append(states, slices.Repeat([]string{string(s)}, int(counts.Jobs[s]))...)
		}
	}
	return strings.Join(states, " ")
}

// checkWaitingRuns checks that a queue delivers as many jobs as are waiting among some states.
func (c *checker) checkWaitingRuns(queue, states string) {
	res, err := c.r.popRuns(context.Background(), queue, 100)
	if c.must("pop", err) && len(res.Messages) != strings.Count(states, string(job.Waiting)) {
		c.fail("%s delivers %d jobs, and has these: %s", queue, len(res.Messages), states)
	}
}
