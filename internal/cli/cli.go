// Package cli is the command line of queend. It assembles the command tree, and has serve, demo, config,
// bucket check, key, token, version, man and the commands for help and completion. The packages below it
// have the rest:
//
//	remote   the commands that call a running broker
//	offline  the commands that work on a directory that is not in use
//	command  the definition of a command: flags, arguments, confirmation, completion and the standard streams
//
// Package transfer has export, import, backup and restore.
//
// The commands are built on github.com/urfave/cli. Scripts depend on the flag syntax, the standard
// output and the exit code of every command, so those must not change. The tests of this package
// therefore run whole command lines.
package cli

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/offline"
	"queend/internal/cli/remote"
	"queend/internal/config"
	"queend/internal/transfer"
)

// Run executes a command line, given without the program name, and returns the
// exit code. environ has the form of os.Environ.
func Run(args, environ []string, stdout, stderr io.Writer) int {
	return run(command.NewConsole(environ, stdout, stderr), args)
}

// commands returns the command tree, in the order of the help.
func commands(c *command.Console) *cli.Command {
	root := command.New(c, "queend", "", "a partitioned message broker in one binary", serveDescription)
	var showVersion bool
	serve := serveFlags(root)
	root.BoolFlag(&showVersion, "version", "print the version and exit")
	root.Action(0, 0, func() int {
		if showVersion {
			return printVersion(c)
		}
		return serve()
	})
	topics := []topic{
		{"Broker", []*cli.Command{
			serveCommand(c), demoCommand(c), configCommand(c), remote.HealthCommand(c), remote.MaintenanceCommand(c),
			remote.SpoolCommand(c), clusterCommand(c), remote.BenchCommand(c), transfer.DebugCommand(c),
		}},
		{"Queues", []*cli.Command{
			remote.QueuesCommand(c, "queues"), remote.QueueCommand(c, transfer.QueueRestoreCommand(c)),
			remote.GroupsCommand(c, "groups"),
			remote.GroupCommand(c), remote.TopCommand(c), remote.WhyCommand(c), remote.LeasesCommand(c),
			remote.WorkersCommand(c), remote.EphemeralCommand(c), remote.ApplyCommand(c),
		}},
		{"Messages", []*cli.Command{
			remote.PushCommand(c), remote.PopCommand(c), remote.AckCommand(c), remote.ReleaseCommand(c),
			remote.PeekCommand(c), remote.SearchCommand(c), remote.TailCommand(c), remote.JobCommand(c),
			remote.DLQCommand(c), remote.ForwardCommand(c),
		}},
		{"State", []*cli.Command{
			remote.KVCommand(c), remote.LockCommand(c), remote.TimerCommand(c), remote.StreamsCommand(c),
		}},
		{"Data", []*cli.Command{
			transfer.BackupCommand(c), transfer.RestoreCommand(c), bucketCommand(c), transfer.ExportCommand(c), transfer.ImportCommand(c),
			offline.VerifyCommand(c), offline.RepairCommand(c), offline.DumpCommand(c),
		}},
		{"Security", []*cli.Command{tokenCommand(c), keyCommand(c), remote.AuditCommand(c)}},
		{"Program", []*cli.Command{completionCommand(c, root.Spec), manCommand(c), versionCommand(c), helpCommand(c)}},
	}
	for _, t := range topics {
		root.Spec.Commands = append(root.Spec.Commands, t.Commands...)
	}
	root.Spec.Writer, root.Spec.ErrWriter = c.Stdout, c.Stderr
	root.Spec.UsageText = "queend [-data DIR] [-profile MODE]\nqueend COMMAND [flags] [arguments]"
	root.Spec.Metadata = map[string]any{"Topics": topics, "Settings": config.Settings(), "ExitCodes": exit.Codes, "Width": c.Width}
	// The library would add its help command at every level, where it would hide a
	// queue or a file named "help" or "h".
	root.Spec.HideHelpCommand = true
	// By default the library ends the process on an error.
	root.Spec.ExitErrHandler = func(context.Context, *cli.Command, error) {}
	return root.Spec
}

// run executes a command line. A command that succeeded still fails if its output
// could not be written, for example to a full disk.
func run(c *command.Console, args []string) int {
	c.Words = args
	c.CheckOutput()
	root := commands(c)
	cmd, rest := command.FindCommand(root, args)
	name := root.Name
	if cmd != root {
		name += " " + args[0]
	}
	path := append([]string{root.Name}, args[:len(args)-len(rest)]...)
	var err error
	if len(rest) == 0 || rest[len(rest)-1] != command.CompletionRequest {
		rest, err = command.Normalize(cmd, rest)
	}
	if err == nil {
		err = root.Run(context.Background(), append(path, rest...))
	}
	if err != nil {
		c.Code = exit.Usage
		c.PrintError(name, "%v", err)
		if cmd != root {
			command.PrintUsage(c, cmd)
		} else if !errors.Is(err, command.ErrUnknownArgument) {
			cli.HelpPrinter(c.Stdout, rootHelp, root)
		}
	}
	if err := c.OutputErr(); err != nil {
		c.PrintError(name, "the output is incomplete: %v", err)
		return cmp.Or(c.Code, exit.Failure)
	}
	return c.Code
}

func clusterCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "cluster", "set up, inspect or change a cluster",
		"Works on a cluster of brokers that replicate all data.",
		offline.ClusterInitCommand(c), offline.ClusterJoinCommand(c), offline.ClusterPrepareCommand(c),
		remote.ClusterStatusCommand(c), remote.ClusterAddCommand(c), remote.ClusterRemoveCommand(c),
		remote.ClusterTransferCommand(c), remote.ClusterUpgradeCommand(c),
		offline.ClusterReplaceCommand(c), offline.ClusterRecoverCommand(c))
}
