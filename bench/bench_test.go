package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"queend/bench/internal/benchtest"
	"queend/bench/internal/driver"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// Most rows last for a fixed time, so their tests run in parallel. Those that check a rate or a delay do not.
func TestMain(m *testing.M) {
	hidden := []string{peers.ServeFloorName, peers.ServeNATSName, driver.Command}
	if len(os.Args) > 1 && slices.Contains(hidden, os.Args[1]) {
		main() // this process was started to be a floor, a peer or a driver
	}
	os.Exit(benchtest.Run(m))
}

// bench runs the command and fails the test unless it ends with code 0.
func bench(t *testing.T, args ...string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("-short runs no benchmark; make test-long runs all")
	}
	return benchAlways(t, args...)
}

// benchAlways is bench for a test that also runs with -short.
func benchAlways(t *testing.T, args ...string) string {
	t.Helper()
	var out, errOut bytes.Buffer
	args = append(args, "-binary", benchtest.Binary, "-dir", t.TempDir())
	if code := run(t.Context(), args, &out, &errOut); code != 0 {
		t.Fatalf("bench %s ended with code %d\n%s%s", strings.Join(args, " "), code, out.String(), errOut.String())
	}
	return out.String()
}

// The push and push-and-consume rows work on the broker and on all installed peers. A row
// checks its own messages and is void if they are wrong. make test SUITE=bench runs all rows.
func TestRowsOnEverySystem(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	out := bench(t, "run", "-quick", "-rows", "push-100,both-20k", "-out", dir)
	if strings.Contains(out, `"void"`) {
		t.Errorf("a row is void:\n%s", out)
	}
	again := filepath.Join(dir, "page.md")
	if err := os.WriteFile(again, []byte("before\n"+report.ResultsBegin+"old\n"+report.ResultsEnd+"after\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var errOut bytes.Buffer
	if code := run(t.Context(), []string{"report", "-in", filepath.Join(dir, "results.jsonl"), "-page", again}, &errOut, &errOut); code != 0 {
		t.Fatalf("report ended with code %d\n%s", code, errOut.String())
	}
	page, err := os.ReadFile(again)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(string(page), "before\n") || !strings.HasSuffix(string(page), "after\n") || strings.Contains(string(page), "old\n") {
		t.Errorf("the page around the results is not as it was:\n%s", page)
	}
	product, _ := peers.RedisProgram()
	for _, want := range []string{"| queend |", "| floor |", "| nats-always-atomic |", "| " + strings.ToLower(product) + "-always |", "against " + product, "| postgres |", "fdatasync"} {
		if !strings.Contains(string(page), want) {
			t.Errorf("no %q in the report:\n%s", want, page)
		}
	}
}

// Rows about the broker alone draw their plots.
func TestRowsOfTheBrokerAlone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	out := bench(t, "run", "-quick", "-rows", "many,soak", "-systems", "queend", "-out", dir)
	if strings.Contains(out, `"void"`) {
		t.Errorf("a row is void:\n%s", out)
	}
	if strings.Contains(out, "| not known |") || !strings.Contains(out, "| jobs |") {
		t.Errorf("a target or a load of the soak is not measured:\n%s", out)
	}
	for _, name := range []string{"many-take.svg", "soak-memory.svg", "soak-stolen.svg"} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Contains(text, []byte("</svg>")) {
			t.Errorf("%s is no plot (%v)", name, err)
		}
	}
}

// A wrong verdict or delivery voids a row.
func TestARowWithRandomIDsRunsBesideAnOlderBinary(t *testing.T) {
	t.Parallel()
	out := bench(t, "run", "-quick", "-rows", "dedup-spread", "-systems", "queend", "-before", benchtest.Binary)
	if !strings.Contains(out, "| queend |") || !strings.Contains(out, "| queend-before |") {
		t.Errorf("want both binaries in\n%s", out)
	}
}

// A call without its effect voids the row. A library that is not installed is reported as missing.
func TestEveryCallOfTheClientsHasItsEffect(t *testing.T) {
	rows := "calls-node,calls-python,calls-go,calls-operator"
	if !testing.Short() {
		rows += ",calls-size,jobs-node,jobs-policy"
	}
	out := benchAlways(t, "run", "-quick", "-rows", rows, "-node", "node")
	if !strings.Contains(out, "| work-progress | 4 | queend-go |") {
		t.Errorf("a call is not measured:\n%s", out)
	}
}

func TestCallsArePickedByPattern(t *testing.T) {
	out := benchAlways(t, "run", "-quick", "-rows", "calls-go", "-systems", "queend-go",
		"-calls", "cancel*,status", "-callers", "2")
	if strings.Count(out, " | 2 | queend-go |") != 3 {
		t.Errorf("want three calls with two callers:\n%s", out)
	}
}

// A wrong result voids a row. The systems that are not installed are reported as missing.
func TestRowsOfStepsAndChildren(t *testing.T) {
	rows := "steps,steps-children,steps-long,steps-wide,steps-sleeping"
	out := benchAlways(t, "run", "-quick", "-rows", rows, "-node", "node")
	for _, want := range []string{"against DBOS", "against Restate", "rss_bytes_per_job", "added_cpu_pct"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

func TestRowsOfParallelDelivery(t *testing.T) {
	out := bench(t, "run", "-quick", "-rows", "jobs-cost,jobs-million")
	for _, want := range []string{"an hour | <= 0 | 0 | met |", "flight | <= 1 | 1 | met |", "rss_bytes_per_job"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

func TestRowsOfTheMemoryOfResultsAndKeys(t *testing.T) {
	out := bench(t, "run", "-quick", "-rows", "jobs-results-held,jobs-keys")
	for _, want := range []string{"rss_bytes_per_result", `"rss_bytes_per_key":`} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

func TestTheSustainedRateIsFoundAndThenExceeded(t *testing.T) {
	out := bench(t, "run", "-quick", "-rows", "sustained", "-systems", "queend,redis-always")
	if !strings.Contains(out, "overload: largest_backlog") {
		t.Errorf("the overload is not measured:\n%s", out)
	}
}

func TestRowsOfOrdersMeasureEveryTarget(t *testing.T) {
	out := bench(t, "run", "-quick", "-rows", "orders,orders-churn,orders-limit")
	if strings.Contains(out, "| not known |") {
		t.Errorf("a target is not measured:\n%s", out)
	}
}

func TestRowsOfTheSQSAPIAndOfARestore(t *testing.T) {
	t.Parallel()
	out := bench(t, "run", "-quick", "-rows", "sqs-fifo,restore")
	for _, want := range []string{"| queend-sqs |", "| restore s |"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

// It runs alone, because the inboxes must be listed before they expire.
func TestRowsOfEphemeralQueues(t *testing.T) {
	out := bench(t, "run", "-quick", "-rows", "request-reply,inboxes")
	for _, want := range []string{"| queend-ephemeral |", "| queend-durable |", "| nats-core |", "rss_growth_mb"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

func TestTheRowOfActiveKeysIsVoidWithoutBucketsInUse(t *testing.T) {
	t.Parallel()
	row, err := os.ReadFile("scenarios/jobs-keys.json")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	row = bytes.Replace(row, []byte(`"messages": 1,`), []byte(`"messages": 1000000,`), 1) // 278 tokens a second
	if err := os.WriteFile(filepath.Join(dir, "row.json"), row, 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	args := []string{"run", "-quick", "-scenarios", dir, "-binary", benchtest.Binary, "-dir", t.TempDir()}
	if code := run(t.Context(), args, &out, &out); code != 1 || !strings.Contains(out.String(), "no bucket in use") {
		t.Errorf("code %d\n%s", code, out.String())
	}
}

// Starting a NATS cluster takes many seconds, so it is left to make bench.
func TestAClusterIsMeasuredThroughAFollowerAndAfterAKill(t *testing.T) {
	const rows = "cluster-consume,cluster-failover"
	out := bench(t, "run", "-quick", "-rows", rows, "-systems", "queend-3,queend-3-follower")
	for _, want := range []string{"| queend-3-follower |", "longest failover s"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

// Neither limit depends on the speed of the machine, because the broker is compared with itself.
func TestTheGuardFailsOnlyAboveItsLimit(t *testing.T) {
	t.Parallel()
	args := []string{"guard", "-before", benchtest.Binary, "-pairs", "1", "-turns", "4"}
	rows := bench(t, append(args, "-most", "100")...)
	if strings.Count(rows, "times the earlier broker") != 5 {
		t.Errorf("want five rows:\n%s", rows)
	}
	var out bytes.Buffer
	args = append(args, "-most", "0.01", "-rows", "push-100", "-binary", benchtest.Binary, "-dir", t.TempDir())
	if code := run(t.Context(), args, &out, &out); code != 1 || !strings.Contains(out.String(), "earlier broker: push-100") {
		t.Errorf("code %d\n%s", code, out.String())
	}
}

func TestTheGuardNamesABadFlag(t *testing.T) {
	for flag, value := range map[string]string{"-most": "NaN", "-dir": "/nonexistent"} {
		var out bytes.Buffer
		code := run(t.Context(), []string{"guard", "-before", ".", flag, value}, &out, &out)
		if reason, _, _ := strings.Cut(out.String(), "\n"); code != 2 || !strings.Contains(reason, flag) {
			t.Errorf("%s %s: code %d\n%s", flag, value, code, out.String())
		}
	}
}

func TestProfilesAreFetched(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cpu", "trace"} {
		dir := t.TempDir()
		bench(t, "run", "-quick", "-rows", "push-100", "-systems", "queend", "-profile", mode, "-out", dir)
		found, err := filepath.Glob(filepath.Join(dir, "push-100-queend-"+mode+".*"))
		if err != nil || len(found) != 1 {
			t.Fatalf("%s: %v, %v", mode, found, err)
		}
		if info, err := os.Stat(found[0]); err != nil || info.Size() == 0 {
			t.Errorf("%s: an empty profile (%v)", found[0], err)
		}
	}
}

func TestThePublishedTablesAreThoseOfTheKeptOutput(t *testing.T) {
	dir := t.TempDir()
	pages := []string{"docs/results/benchmark-results.md", "README.md"}
	published := map[string][]byte{}
	for _, page := range pages {
		text, err := os.ReadFile(filepath.Join("..", page))
		if err != nil {
			t.Fatal(err)
		}
		published[page] = text
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(page)), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	makefile, err := os.ReadFile("../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	_, tables, _ := strings.Cut(string(makefile), " -tables ")
	err = report.Run(t.Context(), []string{
		"-tables", strings.Fields(tables)[0],
		"-in", "../docs/results/benchmarks/results.jsonl,../docs/results/benchmarks/soak.jsonl",
		"-page", filepath.Join(dir, "benchmark-results.md"),
		"-plots", filepath.Join(dir, "benchmarks"),
		"-readme", filepath.Join(dir, "README.md"),
	}, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		generated, err := os.ReadFile(filepath.Join(dir, filepath.Base(page)))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(generated, published[page]) {
			t.Errorf("%s differs from what make bench-page generates", page)
		}
	}
}

func TestUsageListsTheCommands(t *testing.T) {
	var out, errOut bytes.Buffer
	if code := run(context.Background(), nil, &out, &errOut); code != 0 {
		t.Errorf("code %d", code)
	}
	for _, name := range []string{"run", "guard", "report"} {
		if !strings.Contains(out.String(), "  "+name+" ") {
			t.Errorf("%s is not listed in\n%s", name, out.String())
		}
	}
	if strings.Contains(out.String(), "serve") {
		t.Error("the process of a server is listed")
	}
}

func TestBadUsageIsCode2(t *testing.T) {
	for _, args := range [][]string{
		{"nothing"}, {"run", "-nosuchflag"}, {"run", "extra"}, {"run", "-binary", "/nonexistent"},
		{"run", "-rows", "nothing"}, {"run", "-profile", "cpu"}, {"guard"},
	} {
		var out bytes.Buffer
		if code := run(context.Background(), args, &out, &out); code != 2 {
			t.Errorf("%v: code %d\n%s", args, code, out.String())
		}
	}
}
