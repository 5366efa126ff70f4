package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/internal/build"
	"queend/internal/exit"
)

// The help templates list each flag as "  -name", because the completion scripts of
// earlier releases, which may still be installed, search the help for that.
const (
	commandList = `{{with .VisibleCommands}}
Commands:
{{range .}}  {{.Name}}{{"\t"}}{{.Usage}}
{{end}}{{end}}`

	flagList = `
Flags:
{{range .VisibleFlags}}  {{.}}
{{end}}`

	commandHelp = "Usage: {{.UsageText}}\n\n{{.Description}}\n" + commandList + flagList

	rootHelp = `queend: {{.Usage}}.

Usage:
{{indent 2 .UsageText}}

{{.Description}}
` + commandList + `
First steps, with the broker running:
  curl -X POST localhost:6632/api/v1/push -d '{"items":[{"queue":"jobs","payload":{"n":1}}]}'
  curl 'localhost:6632/api/v1/pop/queue/jobs?batch=1'
` + flagList + `
Environment (name, default, effect):
{{range .Metadata.Settings}}{{printf "  %-30s %-14s %s" .Name (or .Default "-") .Effect}}
{{end}}
Exit codes:
{{range .Metadata.ExitCodes}}  {{.Code}}  {{.Meaning}}
{{end}}`
)

// The library takes the format of its help from package variables.
func init() {
	cli.RootCommandHelpTemplate, cli.CommandHelpTemplate, cli.SubcommandHelpTemplate = rootHelp, commandHelp, commandHelp
	describe := cli.FlagStringer
	cli.FlagStringer = func(f cli.Flag) string { return "-" + strings.TrimLeft(describe(f), "-") }
}

func helpCommand(c *console) *cli.Command {
	cmd := c.newCommand("help", "[COMMAND]", "print the help of queend or of a command", "Prints the same text as queend -help or queend COMMAND -help.")
	cmd.spec.ShellComplete = func(_ context.Context, help *cli.Command) { c.printCommands(help.Root()) }
	return cmd.action(0, 2, func() int {
		switch topic, rest := findCommand(cmd.spec.Root(), cmd.args); {
		case len(rest) > 0:
			return cmd.usageError(unknownCommand(topic, rest[0]))
		case len(cmd.args) == 0:
			cli.HelpPrinter(c.stdout, rootHelp, topic)
		default:
			cli.HelpPrinter(c.stdout, commandHelp, topic)
		}
		return exit.OK
	})
}

// printUsage prints how cmd is called and returns the exit code of a usage error.
func (c *console) printUsage(cmd *cli.Command) int {
	fmt.Fprintf(c.stderr, "usage: %s; -help says more\n", cmd.UsageText)
	return exit.Usage
}

func versionCommand(c *console) *cli.Command {
	return c.newCommand("version", "", "print the version", "Prints the version of queend and of the Go release that built it.").action(0, 0, c.printVersion)
}

func (c *console) printVersion() int {
	c.printf("queend %s\n", build.Describe())
	return exit.OK
}
