// Package report defines the lines of results.jsonl, checks results against their targets, and
// turns them into Markdown tables and SVG plots. A report depends only on those lines, so it
// can be generated again without measuring.
package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"queend/bench/internal/load"
)

// RowLine is the result of one row, stored as one line of results.jsonl. Tables and plots are
// generated from it.
type RowLine struct {
	Kind    string   `json:"type"` // "row"
	Name    string   `json:"name"`
	Title   string   `json:"title"`
	Command string   `json:"command"`
	Rounds  int      `json:"rounds"`
	Seconds float64  `json:"seconds_per_round,omitempty"`
	Took    float64  `json:"took_s"`
	Results []Result `json:"results"`
	Checks  []check  `json:"checks,omitempty"`

	run int // its index in Data.Machines
}

// Result holds the measurements of one entry of a row.
type Result struct {
	Entry   string                    `json:"entry"`
	System  string                    `json:"system"`
	Call    Call                      `json:"call,omitzero"`
	Shape   load.Shape                `json:"load"`
	Promise string                    `json:"acknowledges,omitempty"`
	Missing string                    `json:"missing,omitempty"` // why it was not measured
	Void    string                    `json:"void,omitempty"`    // why its metrics are invalid
	Checked int64                     `json:"messages_checked"`
	Median  load.Metrics              `json:"median,omitempty"`
	Rounds  []load.Metrics            `json:"rounds,omitempty"`
	Series  map[string][]load.Metrics `json:"series,omitempty"` // by the quantity that grows, which each point has as the metric x
	Profile string                    `json:"profile,omitempty"`

	run int // its index in Data.Machines; the calls of one row can be from several runs
}

// valid reports whether the result has usable metrics.
func (r *Result) valid() bool { return r.Missing == "" && r.Void == "" && len(r.Rounds) > 0 }

// voidSummary returns the first line of Void. The rest is the server's log, which does not fit in a table.
func (r *Result) voidSummary() string {
	line, _, _ := strings.Cut(r.Void, "\n")
	return line
}

// check is a target and whether it was met.
type check struct {
	Claim string  `json:"claim"`
	Got   float64 `json:"got"`
	Want  string  `json:"want"`
	Met   bool    `json:"met"`
	Why   string  `json:"why,omitempty"` // why the target could not be evaluated

	// In a row of calls, a target has a check for each call.
	Call    Call   `json:"call,omitzero"`
	Of      string `json:"of,omitempty"`
	Against string `json:"against,omitempty"`
}

// Judge compares the results of a row with its targets.
func (l *RowLine) Judge(targets []Goal) {
	if l.hasCalls() {
		l.judgeCalls(targets)
		return
	}
	for _, t := range targets {
		l.Checks = append(l.Checks, l.judge(cmp.Or(t.Of, l.Results[0].Entry), t))
	}
}

// judge compares one entry with a target.
func (l *RowLine) judge(of string, t Goal) check {
	c := check{Claim: t.Claim, Want: t.want()}
	if got, err := l.value(of, t); err != nil {
		c.Why = err.Error()
	} else {
		c.Got = load.Round4(got)
		tooLow, tooHigh := t.Min != nil && got < *t.Min, t.Max != nil && got > *t.Max
		c.Met = !tooLow && !tooHigh
	}
	return c
}

// verdict returns the figure and the outcome as a table shows them.
func (c check) verdict() (got, mark string) {
	switch {
	case c.Why != "":
		return c.Why, "not known"
	case c.Met:
		return decimal(c.Got), "met"
	}
	return decimal(c.Got), "missed"
}

func (t Goal) want() string {
	switch {
	case t.Min != nil && t.Max != nil:
		return decimal(*t.Min) + " to " + decimal(*t.Max)
	case t.Min != nil:
		return ">= " + decimal(*t.Min)
	case t.Max != nil:
		return "<= " + decimal(*t.Max)
	}
	return ""
}

// entry returns the valid result with the given name.
func (l *RowLine) entry(name string) (*Result, error) {
	for i := range l.Results {
		r := &l.Results[i]
		switch {
		case r.Entry != name:
		case r.Missing != "":
			return nil, fmt.Errorf("%s is missing: %s", name, r.Missing)
		case !r.valid():
			return nil, fmt.Errorf("%s is void: %s", name, r.voidSummary())
		default:
			return r, nil
		}
	}
	return nil, fmt.Errorf("%s did not run", name)
}

// value returns the number that a target is checked against: the metric itself, or the median
// over the rounds of its ratio to that of the best other entry. A metric that describes the whole
// run has no value in the rounds, and is compared directly.
func (l *RowLine) value(of string, t Goal) (float64, error) {
	r, err := l.entry(of)
	if err != nil {
		return 0, err
	}
	if len(t.Against) == 0 {
		v, ok := r.Median[t.Metric]
		if !ok {
			return 0, fmt.Errorf("%s has no %s", of, t.Metric)
		}
		return v, nil
	}
	var ratios []float64
	for _, name := range t.Against {
		other, err := l.entry(name)
		if err != nil {
			return 0, err
		}
		ours, theirs := r.Rounds, other.Rounds
		if _, ok := ours[0][t.Metric]; !ok {
			ours, theirs = []load.Metrics{r.Median}, []load.Metrics{other.Median}
		}
		var each []float64
		for i := range min(len(ours), len(theirs)) {
			a, ok1 := ours[i][t.Metric]
			b, ok2 := theirs[i][t.Metric]
			if !ok1 || !ok2 || b == 0 {
				return 0, fmt.Errorf("%s or %s has no %s", of, name, t.Metric)
			}
			each = append(each, a/b)
		}
		if !t.EveryRound {
			each = []float64{load.Median(each)}
		}
		ratios = append(ratios, each...)
	}
	if t.Min != nil {
		return slices.Min(ratios), nil
	}
	return slices.Max(ratios), nil
}

// WriteLine writes one line of JSON.
func WriteLine(out io.Writer, v any) error {
	line, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%s\n", line)
	return err
}

// Goal is a target for a metric: a bound on its value, or on its ratio to the same metric of
// another entry in the same round.
type Goal struct {
	Of      string   `json:"of,omitempty"` // name of the entry; defaults to the first
	Metric  string   `json:"figure"`
	Against []string `json:"against,omitempty"` // entries to compare with; the best of them counts
	Min     *float64 `json:"min,omitempty"`
	Max     *float64 `json:"max,omitempty"`
	Claim   string   `json:"claim"` // the target in words, for the report

	EveryRound bool `json:"every_round,omitempty"` // the worst ratio of a round counts instead of the median

	// In a row of calls, an entry's call has the first target that selects it for each peer.
	Calls   []string `json:"calls,omitempty"`   // patterns; none selects all
	Callers int      `json:"callers,omitempty"` // 0 selects any number
}
