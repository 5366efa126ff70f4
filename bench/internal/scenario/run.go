package scenario

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"queend/bench/internal/cli"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/process"
	"queend/bench/internal/report"
)

// rowKinds maps the kind of a row to the function that measures it.
var rowKinds = map[string]func(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error){
	"push":     measureRounds,
	"consume":  measureRounds,
	"both":     measureRounds,
	"many":     runMany,
	"stored":   runStored,
	"soak":     runSoak,
	"filled":   runFilled,
	"failover": runFailover,
	"keys":     runKeys,
	"timers":   runTimers,
	"retained": runRetained,
	"active":   runActiveKeys,
	"restore":  runRestore,
	"calls":    measureRounds,
	"inboxes":  runInboxes,
	"jobcost":  runJobCost,
	"jobscale": runJobScale,

	"clients":    runClients,
	"operator":   runOperator,
	"jobresults": runJobResults,
	"joblookups": runJobLookUps,
	"sleeping":   runSleeping,

	"sustained": runSustained,
	"orders":    runOrders,
	"churn":     runChurn,
	"memory":    runMemoryLimit,
}

// loaderGCPercent is high because the load generator shares the cores with what it measures.
const loaderGCPercent = 400

// runner holds the flags and state of one invocation of run or guard.
type runner struct {
	cli.Common
	peers.Factory
	out      string // directory of the report
	files    string // directory of scenario files; empty for the built-in ones
	rows     string
	systems  string
	calls    string
	callers  int
	quick    bool
	rounds   int
	seconds  float64
	progress *progressLine
	at       string // the current row, for the progress line
}

// RunRows measures rows and writes a report.
func RunRows(ctx context.Context, args []string, out io.Writer) error {
	r := &runner{}
	r.Limit = 3 * time.Hour
	flags := flag.NewFlagSet("run", flag.ContinueOnError)
	flags.StringVar(&r.out, "out", "", "directory for the report: results.jsonl, report.md and plots; none if empty")
	flags.StringVar(&r.files, "scenarios", "", "directory of scenario files instead of those that come along")
	flags.StringVar(&r.rows, "rows", "",
		"only these rows, by name, separated by commas; all is every row but soak, sustained and orders*")
	flags.StringVar(&r.systems, "systems", "", "only these systems, separated by commas")
	flags.StringVar(&r.calls, "calls", "", "only these calls of a client, separated by commas; * matches any text")
	flags.IntVar(&r.callers, "callers", 0, "callers of a client instead of the numbers in the row's file")
	flags.StringVar(&r.Before, "before", "", "another broker binary, measured beside the first where a row allows it")
	flags.StringVar(&r.NodeDir, "node", "bench/node", "directory of the driver of the Node.js clients")
	flags.StringVar(&r.Profile, "profile", "", "fetch a profile of the broker for every row: cpu, mem, mutex, block or trace; needs -out")
	flags.BoolVar(&r.quick, "quick", false, "small loads: does it work, and roughly how fast")
	flags.IntVar(&r.rounds, "rounds", 0, "rounds of each row instead of what its file says")
	flags.Float64Var(&r.seconds, "seconds", 0, "length of a round instead of what its file says")
	if err := r.Parse(flags, args, out); err != nil {
		return err
	}
	if r.Profile != "" && r.out == "" {
		return &cli.UsageError{Err: errors.New("-profile needs -out")}
	}
	rows, err := r.read()
	if err != nil {
		return &cli.UsageError{Err: err}
	}
	if _, err := process.NewBroker(r.Common.Binary, r.Dir); err != nil {
		return err
	}
	r.Factory.Binary = r.Common.Binary
	ctx, cancel := context.WithTimeout(ctx, r.Limit)
	defer cancel()
	debug.SetGCPercent(loaderGCPercent)
	r.progress = newProgress(os.Stderr)
	defer r.progress.end()
	return r.measure(ctx, rows, args, out)
}

// read reads the scenario files and applies the flags to them.
func (r *runner) read() ([]*scenarioFile, error) {
	rows, err := readScenarios(r.files, r.quick)
	if err != nil {
		return nil, err
	}
	if rows, err = pick(rows, r.rows); err != nil {
		return nil, err
	}
	product, _ := peers.RedisProgram()
	for _, f := range rows {
		if product == "Valkey" {
			f.nameValkey()
		}
		if r.rounds > 0 {
			f.Rounds = r.rounds
		}
		if r.seconds > 0 {
			f.Seconds = r.seconds
		}
		if r.calls != "" {
			f.Calls = strings.Split(r.calls, ",")
		}
		if r.callers > 0 {
			f.Callers = []int{r.callers}
		}
		if r.systems != "" {
			f.only(strings.Split(r.systems, ","))
		}
		if r.Before == "" {
			f.Entries = slices.DeleteFunc(f.Entries, func(e rowEntry) bool { return e.System == peers.BeforeName })
		}
	}
	rows = slices.DeleteFunc(rows, func(f *scenarioFile) bool { return len(f.Entries) == 0 })
	if len(rows) == 0 {
		return nil, errors.New("none of the rows has a system to measure")
	}
	for _, f := range rows {
		if r.Before != "" && f.interleaved() {
			f.addBefore()
		}
	}
	return rows, nil
}

// measure runs the rows one after the other and reports each as it is done. A row that fails is
// left out of the report, and its error is returned after the other rows have run.
func (r *runner) measure(ctx context.Context, rows []*scenarioFile, args []string, out io.Writer) (failure error) {
	dir, remove, err := r.Workspace()
	if err != nil {
		return err
	}
	defer remove()
	machine := report.DescribeMachine(dir, r.Common.Binary, args, r.quick)
	lines := io.Discard
	if r.out != "" {
		if err := os.MkdirAll(r.out, 0o755); err != nil {
			return err
		}
		file, err := os.Create(filepath.Join(r.out, "results.jsonl"))
		if err != nil {
			return err
		}
		defer func() { failure = errors.Join(failure, file.Close()) }()
		lines = file
	}
	if err := report.WriteLine(io.MultiWriter(lines, out), machine); err != nil {
		return err
	}
	found := &report.Data{Machines: []report.MachineLine{machine}}
	var failed []error
	for i, f := range rows {
		if ctx.Err() != nil {
			failed = append(failed, fmt.Errorf("stopped before %s: %w", f.Name, context.Cause(ctx)))
			break
		}
		line, err := r.row(ctx, f, filepath.Join(dir, f.Name), fmt.Sprintf("row %d/%d %s", i+1, len(rows), f.Name))
		if err == nil {
			err = report.WriteLine(io.MultiWriter(lines, out), line)
		}
		if err != nil {
			r.progress.say("%s failed: %v", f.Name, err)
			r.progress.end() // or the next step would overwrite it on a terminal
			failed = append(failed, fmt.Errorf("%s: %w", f.Name, err))
			continue
		}
		found.Rows = append(found.Rows, line)
	}
	r.progress.end()
	fmt.Fprintf(out, "\n%s", found.Markdown(""))
	if r.out != "" {
		failed = append(failed, found.Write(r.out))
	}
	return errors.Join(append(failed, found.Void())...)
}

// row measures one row in a directory of its own.
func (r *runner) row(ctx context.Context, f *scenarioFile, dir, at string) (report.RowLine, error) {
	began := time.Now()
	line := report.RowLine{
		Kind: "row", Name: f.Name, Title: f.Title, Rounds: f.Rounds, Seconds: f.Seconds,
		Command: "bench run -rows " + f.Name,
	}
	if r.quick {
		line.Command += " -quick"
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return line, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the whole workspace is removed after the last row
	step := *r
	step.Dir, step.progress = dir, r.progress
	step.at = at
	results, err := rowKinds[f.Kind](ctx, &step, f)
	if err != nil {
		return line, err
	}
	line.Results = results
	line.Judge(f.Targets)
	line.Took = load.Round4(time.Since(began).Seconds())
	return line, nil
}

// say shows what the row is doing.
func (r *runner) say(format string, args ...any) {
	r.progress.say("%s: %s", r.at, fmt.Sprintf(format, args...))
}

// keepProfile copies the broker's profile into the report directory and returns its file name.
func (r *runner) keepProfile(p *process.Process, row, entry string) (string, error) {
	if r.Profile == "" || len(p.Flags) == 0 {
		return "", nil
	}
	found, err := filepath.Glob(filepath.Join(p.DataDir()+"-profile", "*"))
	if err != nil || len(found) == 0 {
		return "", fmt.Errorf("the broker has left no profile (%v)", err)
	}
	text, err := os.ReadFile(found[0])
	if err != nil {
		return "", err
	}
	name := row + "-" + entry + "-" + filepath.Base(found[0])
	return name, os.WriteFile(filepath.Join(r.out, name), text, 0o644)
}

// setUp starts the system of an entry. If the system is not available, it returns no fixture,
// and the result gives the reason.
func (r *runner) setUp(ctx context.Context, f *scenarioFile, e rowEntry) (*load.Fixture, report.Result, error) {
	s, err := f.shapeOf(e)
	if err != nil {
		return nil, report.Result{}, err
	}
	found := report.Result{Entry: e.name(), System: e.System, Shape: s}
	b, err := r.Factory.Start(ctx, e.System, r.entryDir(e), s)
	var missing *load.MissingError
	switch {
	case errors.As(err, &missing):
		found.Missing = missing.Why
		return nil, found, nil
	case err != nil:
		return nil, found, fmt.Errorf("%s: %w", e.name(), err)
	}
	found.Promise = b.Promise()
	return b, found, nil
}

// entryDir returns the directory of an entry's server.
func (r *runner) entryDir(e rowEntry) string { return filepath.Join(r.Dir, e.name()) }

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
