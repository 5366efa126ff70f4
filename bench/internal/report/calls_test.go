package report

import (
	"strings"
	"testing"

	"queend/bench/internal/load"
)

func TestACallHasTheFirstTargetThatSelectsIt(t *testing.T) {
	row := RowLine{Name: "calls", Rounds: 1}
	measured := func(call string, callers int, rates ...float64) {
		for i, rate := range rates {
			metrics := load.Metrics{"msg_per_s": rate}
			row.Results = append(row.Results, Result{
				Entry: []string{"ours", "peer"}[i], Call: Call{call, callers},
				Median: metrics, Rounds: []load.Metrics{metrics},
			})
		}
	}
	measured("push", 64, 30, 10)
	measured("push", 1, 16, 10)
	measured("cancel", 64, 18, 10)
	measured("key-put", 64, 17, 10)
	measured("find", 64, 5)
	peer := []string{"peer"}
	row.Judge([]Goal{
		{Metric: "msg_per_s", Against: peer, Min: new(1.5), Claim: "alone", Callers: 1},
		{Metric: "msg_per_s", Against: peer, Min: new(1.5), Claim: "keys", Calls: []string{"key-*"}},
		{Metric: "msg_per_s", Against: peer, Min: new(2.0), Claim: "others"},
	})
	page := (&Data{Rows: []RowLine{row}}).Markdown("")
	for _, want := range []string{
		"| calls | alone; the worst is push/1 | >= 1.5 | 1.6 | met |",
		"| calls | keys; the worst is key-put/64 | >= 1.5 | 1.7 | met |",
		"| calls | others; the worst is cancel/64 | >= 2 | 1.8 | missed |",
		"| push | 64 | ours | 30 | 0.0 | 0.0 | peer | 10 | 0.0 | 0.0 | 3 | >= 2 | met |",
		"| find | 64 | ours | 5 | 0.0 | 0.0 | | | | | | | |",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in\n%s", want, page)
		}
	}
}

func TestACallIsComparedWithEachPeer(t *testing.T) {
	row := RowLine{Name: "calls", Rounds: 1}
	for i, entry := range []string{"ours", "near", "far"} {
		metrics := load.Metrics{"msg_per_s": []float64{30, 20, 3}[i]}
		result := Result{Entry: entry, Call: Call{"steps", 9}, Median: metrics, Rounds: []load.Metrics{metrics}}
		row.Results = append(row.Results, result)
	}
	row.Judge([]Goal{
		{Metric: "msg_per_s", Against: []string{"near"}, Min: new(2.0), Claim: "near"},
		{Metric: "msg_per_s", Against: []string{"far"}, Min: new(5.0), Claim: "far"},
	})
	const want = "| steps | 9 | ours | 30 | 0.0 | 0.0 | near | 20 | 0.0 | 0.0 | 1.5 | >= 2 | missed |\n" +
		"| steps | 9 | ours | 30 | 0.0 | 0.0 | far | 3 | 0.0 | 0.0 | 10 | >= 5 | met |\n\n"
	if page := (&Data{Rows: []RowLine{row}}).Markdown(""); !strings.Contains(page, want) {
		t.Errorf("no %q in\n%s", want, page)
	}
}

func TestALaterRunReplacesOnlyItsCalls(t *testing.T) {
	run := func(rounds int, rate float64, calls ...string) RowLine {
		row := RowLine{Name: "calls", Rounds: rounds}
		for _, name := range calls {
			call := Call{name, 1}
			row.Results = append(row.Results, Result{Call: call, Median: load.Metrics{"msg_per_s": rate}})
			row.Checks = append(row.Checks, check{Call: call, Got: rate})
		}
		return row
	}
	d := &Data{}
	f := func(row RowLine, want string) {
		t.Helper()
		d.put(row)
		got := ""
		for i, r := range d.Rows[0].Results {
			got += r.Call.Name + decimal(r.Median["msg_per_s"]) + decimal(d.Rows[0].Checks[i].Got) + " "
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(run(3, 1, "a", "b", "c"), "a11 b11 c11 ")
	f(run(3, 2, "d", "b"), "a11 b22 c11 d22 ")
	f(run(1, 3, "c"), "c33 ") // the table has one number of rounds
}
