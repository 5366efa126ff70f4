// Command bench measures queend, and checks every message of the load. It uses the broker only
// through HTTP on loopback: it starts the program named by -binary on a temporary data
// directory, which it removes at the end.
//
//	bench              lists the commands
//	bench run -help    shows the flags of one
//
// The packages under internal import only those before them in this list: cli (shared flags),
// client (HTTP), process (server processes), load (load generator), driver (calls through client
// libraries), peers (the measured systems), report (results) and scenario (benchmark rows).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"queend/bench/internal/cli"
	"queend/bench/internal/driver"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
	"queend/bench/internal/scenario"
)

// command is a subcommand of bench.
type command struct {
	name    string
	summary string
	run     func(ctx context.Context, args []string, out io.Writer) error
}

// commands returns the subcommands in the order they are listed. Those without a summary are
// hidden: bench uses them to start itself as a server or a driver.
func commands() []command {
	return []command{
		{"run", "measure the rows of docs/results/benchmarks.md, the broker and its peers in turn, and write a report", scenario.RunRows},
		{"guard", "short turns of the broker and an earlier one; fails if a message takes more CPU time", scenario.RunGuard},
		{"report", "make tables and plots from the results of earlier runs", report.Run},
		{driver.Command, "", driver.Run},
		{peers.ServeFloorName, "", peers.RunServeFloor},
		{peers.ServeNATSName, "", peers.RunServeNATS},
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run is main without global state. It returns the exit code: 0 if the run found nothing wrong,
// 1 if it did, 2 for bad usage.
func run(ctx context.Context, args []string, out, errOut io.Writer) int {
	if len(args) == 0 {
		printUsage(out)
		return 0
	}
	for _, s := range commands() {
		if s.name != args[0] {
			continue
		}
		err := s.run(ctx, args[1:], out)
		var bad *cli.UsageError
		switch {
		case err == nil, errors.Is(err, flag.ErrHelp):
			return 0
		case errors.As(err, &bad):
			fmt.Fprintf(errOut, "bench %s: %v\n", s.name, err)
			return 2
		}
		fmt.Fprintf(errOut, "bench %s: FAILED: %v\n", s.name, err)
		return 1
	}
	fmt.Fprintf(errOut, "bench: no command %q\n", args[0])
	printUsage(errOut)
	return 2
}

func printUsage(w io.Writer) {
	fmt.Fprint(w, "usage: bench <command> [flags]\n\n")
	for _, s := range commands() {
		if s.summary != "" {
			fmt.Fprintf(w, "  %-7s %s\n", s.name, s.summary)
		}
	}
}
