package report

import (
	"strings"
	"testing"

	"queend/bench/internal/load"
)

func TestTargetsAreJudged(t *testing.T) {
	half, two := 0.5, 2.0
	l := RowLine{Results: []Result{
		{Entry: "a", Rounds: []load.Metrics{{"x": 1}, {"x": 9}, {"x": 2}}, Median: load.Metrics{"x": 2}},
		{Entry: "b", Rounds: []load.Metrics{{"x": 2}, {"x": 2}, {"x": 2}}, Median: load.Metrics{"x": 2}},
		{Entry: "c", Missing: "not installed"},
		{Entry: "d", Void: "gap"},
	}}
	l.Judge([]Goal{
		{Metric: "x", Max: &two}, {Metric: "x", Max: &half}, {Metric: "x", Against: []string{"b"}, Min: &two},
		{Metric: "x", Of: "b", Against: []string{"a"}, Min: &half}, {Metric: "x", Against: []string{"c"}, Min: &half},
		{Metric: "x", Against: []string{"d"}, Min: &half}, {Metric: "y", Max: &two},
	})
	want := []string{"2 true", "2 false", "1 false", "1 true", "missing", "void", "no y"}
	for i, c := range l.Checks {
		got := strings.TrimSpace(c.Why + " " + map[bool]string{true: "true", false: "false"}[c.Met])
		if c.Why == "" && (got != strings.Fields(want[i])[1] || strings.Fields(want[i])[0] != map[float64]string{1: "1", 2: "2"}[c.Got]) ||
			c.Why != "" && (c.Met || !strings.Contains(c.Why, want[i])) {
			t.Errorf("target %d: %+v, want %s", i, c, want[i])
		}
	}
}

func TestOnlyARowWithRatesHasTheirPlot(t *testing.T) {
	for metric, want := range map[string]string{"msg_per_s": "row-rate.svg", "disk_mb": ""} {
		r := Result{Median: load.Metrics{metric: 1}, Rounds: []load.Metrics{{metric: 1}}}
		l := RowLine{Results: []Result{r, r}}
		l.Name = "row"
		got := ""
		for _, pic := range new(Data).pictures(l) {
			got += pic.file
		}
		if got != want {
			t.Errorf("with %s the plots are %q, want %q", metric, got, want)
		}
	}
}

func TestLargeFiguresHaveNoExponent(t *testing.T) {
	limit, large := 2e6, load.Metrics{"x": 31260671}
	l := RowLine{Results: []Result{{Entry: "a", Rounds: []load.Metrics{large}, Median: large}}}
	l.Judge([]Goal{{Metric: "x", Max: &limit}})
	page := (&Data{Rows: []RowLine{l}}).Markdown("")
	for _, want := range []string{"| <= 2000000 | 31260671 |", "a: x 31260671."} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in:\n%s", want, page)
		}
	}
}

func TestTheReportShowsOnlyTheFirstLineOfWhyAResultIsVoid(t *testing.T) {
	l := RowLine{Results: []Result{{Entry: "a", Void: "a gap\nthe server's log"}}}
	l.Judge([]Goal{{Metric: "x"}})
	page := (&Data{Rows: []RowLine{l}}).Markdown("")
	if strings.Contains(page, "server's log") || !strings.Contains(page, "| a is void: a gap | not known |") || !strings.Contains(page, "| a | void: a gap |") {
		t.Errorf("want only the first line in both tables:\n%s", page)
	}
}

func TestABriefReportHasEveryTargetAndOnlyTheChosenTables(t *testing.T) {
	report := func(tables string) (string, error) {
		var out strings.Builder
		args := []string{"-in", "../../../docs/results/benchmarks/results.jsonl", "-tables", tables}
		err := Run(t.Context(), args, &out)
		return out.String(), err
	}
	page, err := report("consume")
	if err != nil {
		t.Fatal(err)
	}
	shown := map[string]bool{
		"| push-1 | rate against": true, "| consume | consume a backlog": true,
		"| push-1 | push,": false, "stolen": false,
	}
	for text, want := range shown {
		if strings.Contains(page, text) != want {
			t.Errorf("%q is shown: %v, want %v", text, !want, want)
		}
	}
	if _, err := report("consume,cosume"); err == nil || !strings.Contains(err.Error(), `"cosume"`) {
		t.Errorf("with an unknown name: %v", err)
	}
}

func TestATargetForEveryRoundShowsTheWorst(t *testing.T) {
	l := RowLine{Results: []Result{
		{Entry: "a", Rounds: []load.Metrics{{"x": 6}, {"x": 1}, {"x": 4}}},
		{Entry: "b", Rounds: []load.Metrics{{"x": 2}, {"x": 2}, {"x": 2}}},
	}}
	l.Judge([]Goal{{Metric: "x", Against: []string{"b"}, Min: new(1.0), EveryRound: true}})
	if c := l.Checks[0]; c.Got != 0.5 || c.Met {
		t.Errorf("got %+v", c)
	}
}
