package scenario

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"queend/bench/internal/cli"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/process"
)

// guardRow is the load of one entry of a row, cut into turns.
type guardRow struct {
	name, entry string
	turn        int64 // messages; 50 to 100 ms of work, in which the machine's speed hardly changes
}

var guardRows = []guardRow{
	{"push-1", "queend", 1600},
	{"push-100", "queend", 12_000},
	{"consume", "queend", 12_000},
	{"keys-write", "queend-keys", 1280},
	{"aged", "queend", 800},
}

// guard holds the flags of one comparison.
type guard struct {
	runner
	pairs, turns int
	most         float64
}

// RunGuard compares the CPU time per message of the broker with that of an earlier one, and fails
// if it has grown.
func RunGuard(ctx context.Context, args []string, out io.Writer) error {
	var g guard
	flags := flag.NewFlagSet("guard", flag.ContinueOnError)
	flags.StringVar(&g.Before, "before", "", "the earlier broker")
	flags.StringVar(&g.rows, "rows", "all", "only these rows, by name, separated by commas")
	flags.IntVar(&g.pairs, "pairs", 5, "how often each row starts both brokers afresh")
	flags.IntVar(&g.turns, "turns", 50, "turns of each broker in a pair")
	flags.Float64Var(&g.most, "most", 1.03, "the highest ratio that passes")
	if err := g.Parse(flags, args, out); err != nil {
		return err
	}
	if _, err := os.Stat(g.Before); err != nil {
		return &cli.UsageError{Err: fmt.Errorf("-before must name the earlier broker: %w", err)}
	}
	if !(min(float64(g.pairs), float64(g.turns), g.most) > 0) { // also if -most is not a number
		return &cli.UsageError{Err: errors.New("-pairs, -turns and -most must be positive")}
	}
	files, err := g.read()
	if err != nil {
		return &cli.UsageError{Err: err}
	}
	files = slices.DeleteFunc(files, func(f *scenarioFile) bool { return guardRowOf(f) == nil })
	if len(files) == 0 {
		return &cli.UsageError{Err: fmt.Errorf("the guard has none of the rows %s", g.rows)}
	}
	dir, remove, err := g.Workspace()
	if err != nil {
		return &cli.UsageError{Err: fmt.Errorf("-dir: %w", err)}
	}
	defer remove()
	g.Dir, g.Factory.Binary = dir, g.Common.Binary
	ctx, cancel := context.WithTimeout(ctx, g.Limit)
	defer cancel()
	debug.SetGCPercent(loaderGCPercent)
	return g.compare(ctx, files, out)
}

// guardRowOf returns nil for a row that the guard does not measure.
func guardRowOf(f *scenarioFile) *guardRow {
	if i := slices.IndexFunc(guardRows, func(r guardRow) bool { return r.name == f.Name }); i >= 0 {
		return &guardRows[i]
	}
	return nil
}

// compare prints a line for each row. It takes the median of several pairs, because two processes
// of the same program can differ by a few percent for as long as they run.
func (g *guard) compare(ctx context.Context, files []*scenarioFile, out io.Writer) error {
	var slower []string
	for _, f := range files {
		var ratios, costs []float64
		for pair := range g.pairs {
			systems := [2]string{"queend", peers.BeforeName}
			now := pair % 2 // so that neither broker always starts first
			cost, err := g.measurePair(ctx, f, [2]string{systems[now], systems[1-now]})
			if err != nil {
				return fmt.Errorf("%s: %w", f.Name, err)
			}
			ratios, costs = append(ratios, cost[now]/cost[1-now]), append(costs, cost[now])
		}
		ratio := load.Median(ratios)
		_, err := fmt.Fprintf(out, "%-10s %6.2f us a message, %.3f times the earlier broker (pairs: %.3f to %.3f)\n",
			f.Name, load.Median(costs), ratio, slices.Min(ratios), slices.Max(ratios))
		if err != nil {
			return err
		}
		if ratio > g.most || math.IsNaN(ratio) {
			slower = append(slower, f.Name)
		}
	}
	if len(slower) > 0 {
		return fmt.Errorf("more than %.2f times the CPU time of the earlier broker: %s", g.most, strings.Join(slower, ", "))
	}
	return nil
}

// measurePair starts two brokers, lets them take turns, and returns the microseconds of CPU time
// that each has used for a message.
func (g *guard) measurePair(ctx context.Context, f *scenarioFile, systems [2]string) (costs [2]float64, err error) {
	row := guardRowOf(f)
	shape, err := f.shapeOf(f.Entries[slices.IndexFunc(f.Entries, func(e rowEntry) bool { return e.name() == row.entry })])
	if err != nil {
		return costs, err
	}
	dir := filepath.Join(g.Dir, "pair")
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var pair [2]guarded
	for i, system := range systems {
		s := &pair[i]
		if s.Fixture, err = g.Start(ctx, system, filepath.Join(dir, system), shape); err != nil {
			return costs, err
		}
		defer s.release()
		if err := s.prepare(ctx, fail, row.turn, g.turns); err != nil {
			return costs, err
		}
	}
	usage := idleUsage
	if pair[0].steady != nil {
		usage = currentUsage // waiting would empty the windows, which these turns fill
		if err := alternate(ctx, &pair, row.turn, g.turns/2); err != nil {
			return costs, err
		}
	}
	before, err := usage(&pair)
	if err == nil {
		err = alternate(ctx, &pair, row.turn, g.turns)
	}
	if err != nil {
		return costs, err
	}
	after, err := usage(&pair)
	for i := range pair {
		costs[i] = microsEach(after[i].CPU-before[i].CPU, float64(row.turn)*float64(g.turns))
	}
	return costs, err
}

// alternate gives each broker a number of turns.
func alternate(ctx context.Context, pair *[2]guarded, messages int64, turns int) (err error) {
	for i := 0; err == nil && i < 2*turns; i++ {
		err = pair[i%2].takeTurn(ctx, messages)
	}
	return err
}

func currentUsage(pair *[2]guarded) (usage [2]process.Usage, err error) {
	for i := 0; err == nil && i < len(pair); i++ {
		usage[i], err = pair[i].Server().Usage()
	}
	return usage, err
}

// idleUsage lets both brokers finish their background work, and pauses them.
func idleUsage(pair *[2]guarded) (usage [2]process.Usage, err error) {
	err = errors.Join(pair[0].Server().Resume(), pair[1].Server().Resume())
	for i := range pair {
		var failure error
		usage[i], failure = pair[i].Server().WaitIdle()
		err = errors.Join(err, failure, pair[i].Server().Pause())
	}
	return usage, err
}

// guarded is one broker of a pair.
type guarded struct {
	contender
	consumers *load.ConsumerPool // nil if the row measures pushes
	steady    *load.Steady       // set if the row pushes and consumes at once
	measured  int64              // messages in all turns
}

// prepare connects and warms up. For consumers it stores a backlog that outlasts their turns.
func (s *guarded) prepare(ctx context.Context, fail context.CancelCauseFunc, turn int64, turns int) (err error) {
	shape := s.Fixture.Shape
	if shape.Rate > 0 {
		s.steady, err = s.StartSteady(ctx, fail)
		return err
	}
	if s.feeders, err = s.Connect(ctx, shape.Flow()); err != nil {
		return err
	}
	if shape.Consumers == 0 {
		return s.Run(ctx, s.feeders, load.Pace{Messages: turn}, nil)
	}
	if err := s.Run(ctx, s.feeders, load.Pace{Messages: turn * int64(turns+1)}, nil); err != nil {
		return err
	}
	s.consumers, err = s.ConnectConsumers(ctx, shape.Consumption(load.DrainWait))
	return err
}

// takeTurn resumes the broker for some messages.
func (s *guarded) takeTurn(ctx context.Context, messages int64) error {
	s.measured += messages
	err := s.Server().Resume()
	switch {
	case err != nil:
	case s.steady != nil:
		_, err = s.steady.Measure(ctx, load.Pace{Messages: messages, Rate: s.steady.Shape.Rate})
		if err == nil {
			err = s.steady.CatchUp(ctx)
		}
	case s.consumers != nil:
		err = s.consumers.WorkUntil(ctx, s.measured)
	default:
		err = s.Run(ctx, s.feeders, load.Pace{Messages: messages}, nil)
	}
	return errors.Join(err, s.Server().Pause())
}

func (s *guarded) release() {
	if s.steady != nil {
		s.steady.Disconnect()
	}
	if s.consumers != nil {
		s.consumers.Close()
	}
	s.contender.release()
}
