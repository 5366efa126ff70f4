package scenario

import (
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"queend/bench/internal/benchtest"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/process"
	"queend/bench/internal/report"
)

func TestAFailedRowEndsTheRunOnlyIfTheContextIsDone(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	rowKinds["stub"] = func(_ context.Context, _ *runner, f *scenarioFile) ([]report.Result, error) {
		switch f.Name {
		case "broken":
			return nil, errors.New("no disk")
		case "infinite":
			return []report.Result{{Median: load.Metrics{"x": math.Inf(1)}}}, nil
		case "void":
			return []report.Result{{Entry: "a", Void: "a gap"}}, nil
		case "last":
			cancel()
		}
		return nil, nil
	}
	defer delete(rowKinds, "stub")
	var rows []*scenarioFile
	for _, name := range []string{"broken", "infinite", "void", "last", "skipped"} {
		rows = append(rows, &scenarioFile{Name: name, Kind: "stub"})
	}
	var printed strings.Builder
	r := &runner{out: t.TempDir(), progress: newProgress(&printed)}
	r.Dir = t.TempDir()

	err := r.measure(ctx, rows, nil, io.Discard)
	for _, want := range []string{"broken: no disk", "infinite: json", "void for a: a gap", "before skipped: context canceled"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("no %q in the error: %v", want, err)
		}
	}
	if !strings.Contains(printed.String(), "broken failed: no disk") {
		t.Errorf("the failure was not printed: %q", printed.String())
	}
	page, err := os.ReadFile(filepath.Join(r.out, "report.md"))
	if text := string(page); strings.Count(text, "\nLoad: ") != 2 || !strings.Contains(text, "### last\n") {
		t.Errorf("want the rows void and last in the report (%v):\n%s", err, page)
	}
}

func TestARowThatCannotConnectStopsItsServer(t *testing.T) {
	var server *process.Process
	peers.Makers["watched"] = func(w *peers.Factory, dir string, s load.Shape) (load.System, error) {
		system, err := peers.Makers["queend"](w, dir, s)
		if err != nil {
			t.Fatal(err)
		}
		server = system.Server()
		t.Cleanup(server.Kill)
		return system, nil
	}
	defer delete(peers.Makers, "watched")
	r := &runner{progress: newProgress(io.Discard)}
	r.Dir, r.Factory.Binary = t.TempDir(), benchtest.Binary
	tooWide := load.Shape{Batch: 2, Spread: 2, Connections: 1, Partitions: 1}
	_, err := measureRounds(t.Context(), r, &scenarioFile{Shape: tooWide, Entries: []rowEntry{{System: "watched"}}})
	if err == nil || !strings.Contains(err.Error(), "a producer has 1 partitions") {
		t.Fatalf("the row ended with %v", err)
	}
	select {
	case <-server.Exited:
	default:
		t.Error("the server is still running")
	}
}
