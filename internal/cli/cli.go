package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"

	"queend/internal/build"
	"queend/internal/config"
	"queend/internal/exit"
	"queend/internal/server"
)

// Run is main with everything passed in; it returns the exit code.
func Run(args []string, environ []string, stdout, stderr io.Writer) int {
	c := &console{environ: environ, stdout: stdout, stderr: stderr}
	return c.dispatch(args)
}

// dispatch runs the command that the first argument names, or else the broker.
func (c *console) dispatch(args []string) int {
	for _, cmd := range commands() {
		if len(args) > 0 && cmd.name == args[0] {
			return c.execute(cmd, args[1:])
		}
	}
	return c.execute(command{run: runBroker}, args)
}

// runBroker is queend without a command.
func runBroker(args []string, terminal *console) int {
	environ, stdout, stderr := terminal.environ, terminal.stdout, terminal.stderr
	var o serveOptions
	flags := o.flags()
	flags.SetOutput(io.Discard) // the error is printed below, with control characters escaped
	flags.Usage = func() { usage(stdout) }
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return exit.OK
	case err != nil:
		terminal.say("queend", "%v", err)
		return exit.Usage
	case flags.NArg() > 0:
		fmt.Fprintf(stderr, "queend: unknown argument %q; see queend -help\n", flags.Arg(0))
		return exit.Usage
	case o.version:
		fmt.Fprintln(stdout, "queend", build.Describe())
		return exit.OK
	}
	c, err := config.Load(environ, o.data)
	if err != nil {
		fmt.Fprintf(stderr, "queend: %v\n", err)
		return exit.Usage
	}
	stop, err := server.StartProfile(o.profile, c.Broker.Dir)
	if err != nil {
		fmt.Fprintf(stderr, "queend: -profile: %v\n", err)
		return exit.Usage
	}
	defer stop()
	return server.Run(c, stderr)
}

// serveOptions are the flags of queend without a command.
type serveOptions struct {
	version       bool
	data, profile string
}

// flags binds them; the usage is what -help and the manual print.
func (o *serveOptions) flags() *flag.FlagSet {
	f := flag.NewFlagSet("queend", flag.ContinueOnError)
	f.BoolVar(&o.version, "version", false, "print the version and exit")
	f.StringVar(&o.data, "data", "", "`DIR` is the data directory; wins over QUEEN_DATA_DIR")
	f.StringVar(&o.profile, "profile", "", "write a profile of this run; `MODE` is cpu, mem, mutex, block or trace")
	return f
}

// commands lists them in the order -help prints them.
func commands() []command {
	return []command{
		{"verify", "report every damage in a data directory, change nothing", verify},
		{"repair", "say how a damaged directory can start again; -write does it", repair},
		{"dump", "print one file of a data directory", dump},
		{"backup", "write a verified backup of a data directory", makeBackup},
		{"restore", "make a data directory of a backup", restore},
		{"queues", "list queues or partitions", queues},
		{"groups", "list consumer groups and their lag", groups},
		{"dlq", "list, replay or purge dead letters", dlq},
		{"peek", "show messages without claiming them", peek},
		{"push", "push messages", push},
		{"pop", "claim messages", pop},
		{"tail", "follow the messages of a queue", tail},
		{"top", "watch the busiest queues", top},
		{"health", "ask a broker whether it is healthy", health},
		{"export", "print queues with their messages as JSON lines", export},
		{"import", "push the lines of an export", importLines},
		{"config", "print every setting and where it is from", showConfig},
		{"completion", "print completion for bash or zsh", completion},
		{"man", "print the manual page", manual},
	}
}

func usage(w io.Writer) {
	fmt.Fprint(w, `queend: a partitioned message broker in one binary, with nothing beside it.

Usage:
  queend [-data DIR]     serve the HTTP API on PORT (6632)
  queend -version
  queend COMMAND -help

Commands:
`)
	for _, c := range commands() {
		fmt.Fprintf(w, "  %-14s %s\n", c.name, c.about)
	}
	fmt.Fprint(w, `
First steps, with the broker running:
  curl -X POST localhost:6632/api/v1/push -d '{"items":[{"queue":"jobs","payload":{"n":1}}]}'
  curl 'localhost:6632/api/v1/pop/queue/jobs?batch=1'

Flags:
`)
	new(serveOptions).flags().VisitAll(func(f *flag.Flag) {
		arg, about := flag.UnquoteUsage(f)
		fmt.Fprintf(w, "  %-14s %s\n", "-"+f.Name+" "+arg, about)
	})
	fmt.Fprintf(w, "  %-14s %s\n", "-help", "print this text")
	fmt.Fprint(w, `
Environment (name, default, effect):
`)
	for _, s := range config.Settings() {
		def := s.Default
		if def == "" {
			def = "-"
		}
		fmt.Fprintf(w, "  %-30s %-14s %s\n", s.Name, def, s.Effect)
	}
	fmt.Fprint(w, "\nExit codes:\n")
	for _, e := range exit.Codes {
		fmt.Fprintf(w, "  %d  %s\n", e.Code, e.Meaning)
	}
}
