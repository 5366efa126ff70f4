// Package cli is the command line of queend. It starts the broker, inspects and
// repairs data directories, and acts as an HTTP client of a running broker.
//
// The commands, their help, shell completion and the manual page are built on
// github.com/urfave/cli. Scripts depend on the flag syntax, the standard output and
// the exit code of every command, so those must not change: normalize keeps the
// flag syntax where the library differs. Results go to the standard output and
// explanations to the standard error, with control characters in user data escaped.
package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"

	"github.com/urfave/cli/v3"

	"queend/internal/program/config"
	"queend/internal/program/exit"
)

// Run executes a command line, given without the program name, and returns the
// exit code. environ has the form of os.Environ.
func Run(args, environ []string, stdout, stderr io.Writer) int {
	c := &console{environ: environ, stdin: os.Stdin, stdout: stdout, stderr: stderr}
	c.interactive, c.colour = canAsk(os.Stdin, stderr), isTerminal(stdout) && allowsColour(environ)
	c.width, c.errWidth = terminalWidth(stdout), terminalWidth(stderr)
	return c.run(args)
}

// console holds the environment and the standard streams of one invocation.
// Commands use it instead of package os, so that tests can run them in process.
type console struct {
	environ        []string
	stdin          io.Reader
	stdout, stderr io.Writer
	interactive    bool // a person can answer questions
	colour         bool // the standard output shows colours

	width, errWidth int // of the terminals of the two outputs, and 0 without one

	args     []string // the command line as it was given
	code     int      // the exit code, set by the command that ran
	warnings warnings

	skipSpaceCheck bool
}

// commands returns the command tree, in the order of the help.
func (c *console) commands() *cli.Command {
	root := c.newCommand("queend", "", "a partitioned message broker in one binary", serveDescription)
	var showVersion bool
	serve := serveFlags(root)
	root.boolFlag(&showVersion, "version", "print the version and exit")
	root.action(0, 0, func() int {
		if showVersion {
			return c.printVersion()
		}
		return serve()
	})
	topics := []topic{
		{"Broker", []*cli.Command{
			serveCommand(c), demoCommand(c), configCommand(c), healthCommand(c), maintenanceCommand(c), spoolCommand(c),
			clusterCommand(c), benchCommand(c),
		}},
		{"Queues", []*cli.Command{
			queuesCommand(c, "queues"), queueCommand(c), groupsCommand(c, "groups"), groupCommand(c), topCommand(c),
			whyCommand(c), leasesCommand(c), workersCommand(c),
		}},
		{"Messages", []*cli.Command{
			pushCommand(c), popCommand(c), ackCommand(c), releaseCommand(c), peekCommand(c), searchCommand(c), tailCommand(c),
			dlqCommand(c),
		}},
		{"State", []*cli.Command{kvCommand(c), lockCommand(c), timerCommand(c), streamsCommand(c)}},
		{"Data", []*cli.Command{
			backupCommand(c), restoreCommand(c), exportCommand(c), importCommand(c), verifyCommand(c), repairCommand(c),
			dumpCommand(c),
		}},
		{"Security", []*cli.Command{tokenCommand(c), keyCommand(c), auditCommand(c)}},
		{"Program", []*cli.Command{completionCommand(c, root.spec), manCommand(c), versionCommand(c), helpCommand(c)}},
	}
	for _, t := range topics {
		root.spec.Commands = append(root.spec.Commands, t.Commands...)
	}
	root.spec.Writer, root.spec.ErrWriter = c.stdout, c.stderr
	root.spec.UsageText = "queend [-data DIR] [-profile MODE]\nqueend COMMAND [flags] [arguments]"
	root.spec.Metadata = map[string]any{"Topics": topics, "Settings": config.Settings(), "ExitCodes": exit.Codes, "Width": c.width}
	// The library would add its help command at every level, where it would hide a
	// queue or a file named "help" or "h".
	root.spec.HideHelpCommand = true
	// By default the library ends the process on an error.
	root.spec.ExitErrHandler = func(context.Context, *cli.Command, error) {}
	return root.spec
}

// run executes a command line. A command that succeeded still fails if its output
// could not be written, for example to a full disk.
func (c *console) run(args []string) int {
	c.args, c.stdout = args, &checkedWriter{w: c.stdout}
	root := c.commands()
	cmd, rest := findCommand(root, args)
	name := root.Name
	if cmd != root {
		name += " " + args[0]
	}
	path := append([]string{root.Name}, args[:len(args)-len(rest)]...)
	var err error
	if len(rest) == 0 || rest[len(rest)-1] != completionRequest {
		rest, err = normalize(cmd, rest)
	}
	if err == nil {
		err = root.Run(context.Background(), append(path, rest...))
	}
	if err != nil {
		c.code = exit.Usage
		c.printError(name, "%v", err)
		if cmd != root {
			c.printUsage(cmd)
		} else if !errors.Is(err, errUnknownArgument) {
			cli.HelpPrinter(c.stdout, rootHelp, root)
		}
	}
	if err := c.outputErr(); err != nil {
		c.printError(name, "the output is incomplete: %v", err)
		return cmp.Or(c.code, exit.Failure)
	}
	return c.code
}

// findCommand follows the leading words of args down the command tree. It returns
// the command that they name and the remaining words.
func findCommand(cmd *cli.Command, args []string) (*cli.Command, []string) {
	for len(args) > 0 && cmd.Command(args[0]) != nil {
		cmd, args = cmd.Command(args[0]), args[1:]
	}
	return cmd, args
}
