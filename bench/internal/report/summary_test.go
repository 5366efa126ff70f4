package report

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"queend/bench/internal/load"
)

// summaryOf stores the lines as a run does, and returns their summary.
func summaryOf(t *testing.T, tables string, lines ...any) string {
	t.Helper()
	var stored, page strings.Builder
	for _, line := range lines {
		if err := WriteLine(&stored, line); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "results.jsonl")
	if err := os.WriteFile(path, []byte(stored.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Run(t.Context(), []string{"-in", path, "-tables", tables}, &page); err != nil {
		t.Fatal(err)
	}
	return page.String()
}

func wantEachOnce(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if n := strings.Count(page, text); n != 1 {
			t.Errorf("%q is %d times in\n%s", text, n, page)
		}
	}
}

func runOf(build string, syncUS float64) MachineLine {
	versions := map[string]string{"queend": build, "valkey": "Valkey server v=9.1.0 malloc=jemalloc-5.3.0"}
	return MachineLine{Kind: "machine", CPU: "some CPU", SyncUS: syncUS, Versions: versions}
}

func rowOf(name string, results ...Result) RowLine {
	return RowLine{Kind: "row", Name: name, Title: "a load", Results: results}
}

func TestTheSummaryNamesTheBuildOfEveryFigure(t *testing.T) {
	push, pop := Result{Call: Call{"push", 1}}, Result{Call: Call{"pop", 1}, Promise: "Node.js v26.1.0, defaults"}
	page := summaryOf(t, "a",
		runOf("replaced", 1), rowOf("a", Result{}),
		runOf("old", 100), rowOf("a", Result{}), rowOf("calls", push, pop),
		runOf("new", 300), rowOf("b", Result{}),
		runOf("new", 200), rowOf("calls", push),
	)
	wantEachOnce(t, page, "some CPU", "takes 100 to 300 us", "\n\n- old: a, calls\n- new: b, calls\n\n",
		"Other software: Node.js 26.1.0, Valkey 9.1.0.")

	page = summaryOf(t, "a", runOf("one", 100), rowOf("a", Result{}), runOf("one", 100), rowOf("b", Result{}))
	wantEachOnce(t, page, "takes 100 us", "- one: all scenarios\n")

	quick := runOf("one", 100)
	quick.Quick = true
	wantEachOnce(t, summaryOf(t, "a", quick, rowOf("a", Result{})), "- one with `-quick`")
}

func TestTheSummaryComparesTheFigureThatALoadLeavesFree(t *testing.T) {
	free := Result{Entry: "ours", Median: load.Metrics{"msg_per_s": 900, "e2e_p99_us": 2500}}
	fixed := free
	fixed.Shape.Rate = 900
	page := summaryOf(t, "free,fixed",
		rowOf("free", free, Result{Entry: "absent", Missing: "not installed"}, Result{Entry: "broken", Void: "a gap"}),
		rowOf("fixed", fixed),
	)
	wantEachOnce(t, page, "| free | a load | msg/s | ours 900, absent is missing, broken is void |",
		"| fixed | a load | end to end p99 ms | ours 2.50 |")
}

func TestTheSummaryHasTheRangeOfTheCallsAndTheirMissedTarget(t *testing.T) {
	row := rowOf("calls")
	for name, rate := range map[string]float64{"push": 41, "pop": 30, "cancel": 5} {
		ours, peer := load.Metrics{"msg_per_s": rate}, load.Metrics{"msg_per_s": 10}
		row.Results = append(row.Results,
			Result{Entry: "ours", Call: Call{name, 64}, Rounds: []load.Metrics{ours}},
			Result{Entry: "peer", Call: Call{name, 64}, Rounds: []load.Metrics{peer}})
	}
	row.Judge([]Goal{{Metric: "msg_per_s", Against: []string{"peer"}, Min: new(2.0), Claim: "rate"}})
	wantEachOnce(t, summaryOf(t, "calls", row), "| ours | peer | 64 | 2 of 3 | 0.5 (cancel) | 4.1 (push) |",
		"| calls | rate; the worst is cancel/64 | >= 2 | 0.5 | missed |")
}
