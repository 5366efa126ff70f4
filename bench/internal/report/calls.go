package report

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Call is what a result of a row of calls has measured. Such a row has a result for each call of each entry.
type Call struct {
	Name    string `json:"name"`
	Callers int    `json:"callers"`
}

func (c Call) String() string { return fmt.Sprintf("%s/%d", c.Name, c.Callers) }

// Selects reports whether one of the patterns matches the name of a call, or there are none.
func Selects(patterns []string, name string) bool {
	return len(patterns) == 0 || slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, err := path.Match(pattern, name)
		return err == nil && matches
	})
}

func (l *RowLine) hasCalls() bool { return len(l.Results) > 0 && l.Results[0].Call != Call{} }

// only returns a row that has the results of one call.
func (l *RowLine) only(call Call) *RowLine {
	return &RowLine{Results: slices.DeleteFunc(slices.Clone(l.Results), func(r Result) bool { return r.Call != call })}
}

// judgeCalls checks each result against each peer that has its call, by the first target that selects both.
func (l *RowLine) judgeCalls(targets []Goal) {
	for _, r := range l.Results {
		call, judged := l.only(r.Call), map[string]bool{r.Entry: true}
		for _, t := range targets {
			isEntry := cmp.Or(t.Of, l.Results[0].Entry) == r.Entry
			isCall := Selects(t.Calls, r.Call.Name) && cmp.Or(t.Callers, r.Call.Callers) == r.Call.Callers
			if !isEntry || !isCall || len(t.Against) == 0 {
				continue
			}
			peer := t.Against[0]
			if !judged[peer] && slices.ContainsFunc(call.Results, func(r Result) bool { return r.Entry == peer }) {
				c := call.judge(r.Entry, t)
				c.Call, c.Of, c.Against = r.Call, r.Entry, peer
				l.Checks, judged[peer] = append(l.Checks, c), true
			}
		}
	}
}

// worstChecks returns one check for each target. In a row of several calls, it is that of the worst call.
func (l *RowLine) worstChecks() []check {
	if !l.hasSeveralCalls() {
		return l.Checks
	}
	var worst []check
	for _, c := range l.Checks {
		switch i := slices.IndexFunc(worst, func(other check) bool { return other.Claim == c.Claim }); {
		case i < 0:
			worst = append(worst, c)
		case c.isWorseThan(worst[i]):
			worst[i] = c
		}
	}
	for i, c := range worst {
		worst[i].Claim += "; the worst is " + c.Call.String()
	}
	return worst
}

// isWorseThan compares two checks of one target. A figure that is not known is the worst.
func (c check) isWorseThan(other check) bool {
	switch {
	case c.Why != "" || other.Why != "":
		return other.Why == ""
	case strings.HasPrefix(c.Want, "<="):
		return c.Got > other.Got
	}
	return c.Got < other.Got
}

// callTable writes a line for each comparison, and for each result that has none.
func (l *RowLine) callTable(b *strings.Builder) {
	const figures = " calls/s | server CPU us | client CPU us |"
	b.WriteString("| Call | Callers | Entry |" + figures + " Against |" + figures + " Ratio | Wanted | |\n")
	b.WriteString("| --- | ---: |" + strings.Repeat(" --- | ---: | ---: | ---: |", 2) + " ---: | --- | --- |\n")
	for _, r := range l.Results {
		if slices.ContainsFunc(l.Checks, func(c check) bool { return c.Call == r.Call && c.Against == r.Entry }) {
			continue
		}
		own := fmt.Sprintf("| %s | %d | %s |", r.Call.Name, r.Call.Callers, r.callCells())
		ofOthers := func(c check) bool { return c.Call != r.Call || c.Of != r.Entry }
		checks := slices.DeleteFunc(slices.Clone(l.Checks), ofOthers)
		if len(checks) == 0 {
			b.WriteString(own + strings.Repeat(" |", 7) + "\n")
		}
		for _, c := range checks {
			peer := slices.IndexFunc(l.Results, func(p Result) bool { return p.Call == r.Call && p.Entry == c.Against })
			got, mark := c.verdict()
			if c.Why != "" {
				got = "" // the cells of the entries give the reason
			}
			fmt.Fprintf(b, "%s %s | %s | %s | %s |\n", own, l.Results[peer].callCells(), got, c.Want, mark)
		}
	}
	b.WriteString("\n")
}

func (r *Result) callCells() string {
	switch {
	case r.Missing != "":
		return fmt.Sprintf("%s | missing: %s | |", r.Entry, r.Missing)
	case r.Void != "":
		return fmt.Sprintf("%s | void: %s | |", r.Entry, r.voidSummary())
	}
	return fmt.Sprintf("%s | %.0f | %.1f | %.1f",
		r.Entry, r.Median["msg_per_s"], r.Median["server_cpu_us_per_msg"], r.Median["client_cpu_us_per_msg"])
}

// renewedBy returns the row with the results of a later one in place of its own for the same calls.
func (l *RowLine) renewedBy(later RowLine) RowLine {
	isAlike := l.Rounds == later.Rounds && l.Seconds == later.Seconds
	if !isAlike || !l.hasCalls() || !later.hasCalls() {
		return later
	}
	whole := later
	whole.Results, whole.Checks = nil, nil
	done := map[Call]bool{}
	for _, r := range slices.Concat(l.Results, later.Results) {
		if done[r.Call] {
			continue
		}
		done[r.Call] = true
		from := l
		if len(later.only(r.Call).Results) > 0 {
			from = &later
		}
		whole.Results = append(whole.Results, from.only(r.Call).Results...)
		ofOthers := func(c check) bool { return c.Call != r.Call }
		whole.Checks = append(whole.Checks, slices.DeleteFunc(slices.Clone(from.Checks), ofOthers)...)
	}
	return whole
}

// RequestMS is the metric of a row that times single requests.
const RequestMS = "request_ms"

func (l *RowLine) hasRequests() bool { return l.hasCalls() && l.Results[0].Median[RequestMS] != 0 }

// requestTable writes a line for each request, with a column for each entry.
func (l *RowLine) requestTable(b *strings.Builder) {
	entries := l.only(l.Results[0].Call).Results
	b.WriteString("| Request |")
	for _, e := range entries {
		fmt.Fprintf(b, " %s, ms |", e.Entry)
	}
	b.WriteString("\n| --- |" + strings.Repeat(" ---: |", len(entries)) + "\n")
	for _, first := range l.Results {
		if first.Entry != entries[0].Entry {
			continue
		}
		fmt.Fprintf(b, "| `%s` |", first.Call.Name)
		for _, r := range l.only(first.Call).Results {
			fmt.Fprintf(b, " %.1f |", r.Median[RequestMS])
		}
		b.WriteString("\n")
	}
	b.WriteString("\n")
}
