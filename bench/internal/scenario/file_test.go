package scenario

import (
	"slices"
	"strings"
	"testing"

	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

func TestScenarioFilesAreWhole(t *testing.T) {
	for _, quick := range []bool{false, true} {
		rows, err := readScenarios("", quick)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range rows {
			names := map[string]bool{}
			for _, e := range f.Entries {
				names[e.name()] = true
			}
			for _, goal := range f.Targets {
				for _, name := range append([]string{f.Entries[0].name(), goal.Of}, goal.Against...) {
					if name != "" && !names[name] {
						t.Errorf("row %s: %q looks at %s, which does not run", f.Name, goal.Claim, name)
					}
				}
				if goal.Min == nil && goal.Max == nil {
					t.Errorf("row %s: %q has no bound", f.Name, goal.Claim)
				}
				if goal.Min != nil && goal.Max != nil && len(goal.Against) > 0 {
					t.Errorf("row %s: %q has two bounds, so none of the other entries is the best", f.Name, goal.Claim)
				}
			}
		}
	}
}

func TestBadScenariosAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		`{"kind":"push","nosuchfield":1}`:                                       "nosuchfield",
		`{"kind":"nosuchkind"}`:                                                 "nosuchkind",
		`{"kind":"push","entries":[{"system":"nosuchsystem"}]}`:                 "nosuchsystem",
		`{"kind":"push","entries":[{"system":"queend","shape":{"bathc":1}}]}`:   "bathc",
		`{"kind":"push","entries":[{"system":"queend"}],"quick":{"secnods":1}}`: "secnods",
	} {
		if _, err := readScenario([]byte(text), true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestFlatnessLeavesOutTheFirstWindow(t *testing.T) {
	for want, values := range map[[2]float64][]float64{
		{1, 1}:     {1, 900, 10, 10, 10, 10, 10, 10, 10, 10},
		{1, 3}:     {1, 5, 10, 10, 10, 30, 10, 10, 10, 10},
		{1.5, 1.2}: {1, 5, 8, 8, 10, 10, 10, 10, 12, 12},
	} {
		var points []load.Metrics
		for _, value := range values {
			points = append(points, load.Metrics{"mb": value})
		}
		if drift, peak := flatness(points, "mb"); [2]float64{drift, peak} != want {
			t.Errorf("%v has a drift of %g and a peak of %g", values, drift, peak)
		}
	}
}

func TestLoadsThatASystemCannotTakeAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		`{"kind":"push","payload":10,"entries":[{"system":"queend"}]}`:    "a payload must have",
		`{"kind":"push","payload":230,"entries":[{"system":"postgres"}]}`: "230 bytes",
		`{"kind":"push","sdk":true,"entries":[{"system":"floor"}]}`:       "do not apply",
		`{"kind":"push","jobs":true,"entries":[{"system":"bullmq"}]}`:     "do not apply",
		`{"kind":"filled","batch":100,"entries":[{"system":"queend"}]}`:   "a turn",

		`{"kind":"both","streams":8,"entries":[{"system":"queend"}]}`:                    "streams do not apply",
		`{"kind":"both","streams":1,"consumers":2,"entries":[{"system":"nats-always"}]}`: "needs a stream",
		`{"kind":"both","window_seconds":1,"entries":[{"system":"postgres"}]}`:           "does not apply",
		`{"kind":"both","window_seconds":1,"jobs":true,"entries":[{"system":"queend"}]}`: "excludes",

		`{"kind":"soak","fail_pct":5,"entries":[{"system":"queend"}]}`:  "with jobs and a result",
		`{"kind":"soak","throttled":1,"entries":[{"system":"queend"}]}`: "needs fail_pct",

		`{"kind":"orders","orders":1,"entries":[{"system":"floor"}]}`: "do not apply",
		`{"kind":"memory","entries":[{"system":"queend"}]}`:           "limit_mb",
	} {
		if _, err := readScenario([]byte(text), false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestTheOlderBinaryIsComparedWithItself(t *testing.T) {
	rows, err := (&runner{rows: "keys-write", Factory: peers.Factory{Before: "old"}}).read()
	if err != nil {
		t.Fatal(err)
	}
	rate := map[string]float64{"queend-keys": 5, "queend": 4, "queend-keys-before": 12, "queend-before": 6}
	var l report.RowLine
	for _, e := range rows[0].Entries {
		median := load.Metrics{"msg_per_s": rate[e.name()]}
		l.Results = append(l.Results, report.Result{Entry: e.name(), Rounds: []load.Metrics{{}}, Median: median})
	}
	if l.Judge(rows[0].Targets); len(l.Checks) != 2 || l.Checks[0].Got != 1.25 || l.Checks[1].Got != 2 {
		t.Errorf("checks: %+v", l.Checks)
	}
}

func TestRowsArePickedByName(t *testing.T) {
	for asked, want := range map[string]string{
		"soak": "soak", "stored,push-1": "push-1 stored", "orders": "orders",
	} {
		rows, err := readScenarios("", false)
		if err != nil {
			t.Fatal(err)
		}
		if rows, err = pick(rows, asked); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, f := range rows {
			names = append(names, f.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: %s, want %s", asked, got, want)
		}
	}
	rows, err := readScenarios("", false)
	if err != nil {
		t.Fatal(err)
	}
	all, err := pick(slices.Clone(rows), "all")
	if err != nil || len(all) != len(rows)-5 {
		t.Errorf("all is %d of %d rows (%v)", len(all), len(rows), err)
	}
	if rows, err = pick(rows, ""); err != nil || len(rows) == 0 || slices.ContainsFunc(rows, func(f *scenarioFile) bool { return f.Name == "soak" }) {
		t.Errorf("all rows: %d, %v", len(rows), err)
	}
}

func TestARowHasAnOlderBinaryOnlyIfOneIsNamed(t *testing.T) {
	for _, before := range []string{"", "old/queend"} {
		r := &runner{rows: "sustained"}
		r.Before = before
		rows, err := r.read()
		if err != nil {
			t.Fatal(err)
		}
		has := slices.ContainsFunc(rows[0].Entries, func(e rowEntry) bool { return e.System == peers.BeforeName })
		if has != (before != "") {
			t.Errorf("with -before %q the entries are %v", before, rows[0].Entries)
		}
	}
}
