package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/internal/program/build"
	"queend/internal/program/config"
	"queend/internal/program/exit"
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

	// rootHelp fits a screen of 24 lines and 80 columns, with the next prompt.
	rootHelp = `queend: {{.Usage}}.

Usage:
  queend [-data DIR] [-profile MODE]   serve the HTTP API on PORT (6632)
  queend COMMAND [flags] [arguments]

Commands:
{{range .Metadata.Topics}}  {{printf "%-9s" .Name}}{{range .Commands}} {{.Name}}{{end}}
{{end}}
First steps, with the broker running:
  curl localhost:6632/api/v1/push -d '{"items":[{"queue":"jobs","payload":1}]}'
  curl localhost:6632/api/v1/pop/queue/jobs

queend help COMMAND    the flags of one command
queend help commands   what each command does, and the exit codes
queend help settings   the environment variables
`

	commandsHelp = `Usage: queend COMMAND [flags] [arguments]
` + commandList + `
Flags without a command:
{{range .VisibleFlags}}  {{.}}
{{end}}
Exit codes:
{{range .Metadata.ExitCodes}}  {{.Code}}  {{.Meaning}}
{{end}}`
)

// topic is one line of commands in rootHelp.
type topic struct {
	Name     string
	Commands []*cli.Command
}

// The library takes the format of its help from package variables.
func init() {
	cli.RootCommandHelpTemplate, cli.CommandHelpTemplate, cli.SubcommandHelpTemplate = rootHelp, commandHelp, commandHelp
	cli.HelpPrinter = printHelp
	describe := cli.FlagStringer
	cli.FlagStringer = func(f cli.Flag) string { return "-" + strings.TrimLeft(describe(f), "-") }
}

// printHelp fits the help of a command to the terminal. The other templates are narrow enough.
func printHelp(w io.Writer, template string, data any) {
	var text strings.Builder
	cli.DefaultPrintHelp(&text, template, data)
	width := 0
	if cmd, ok := data.(*cli.Command); ok && template == commandHelp {
		width, _ = cmd.Root().Metadata["Width"].(int)
	}
	fmt.Fprint(w, reflow(text.String(), width))
}

func helpCommand(c *console) *cli.Command {
	cmd := c.newCommand("help", "[COMMAND|commands|settings]", "print the help of queend or of a command",
		`Prints the same text as queend -help or queend COMMAND -help. help commands says
what each command does, and help settings lists the environment variables.`)
	cmd.spec.ShellComplete = func(_ context.Context, help *cli.Command) {
		c.printCommands(help.Root())
		c.printf("commands\nsettings\n")
	}
	return cmd.action(0, 2, func() int {
		root := cmd.spec.Root()
		switch strings.Join(cmd.args, " ") {
		case "commands":
			cli.HelpPrinter(c.stdout, commandsHelp, root)
			return exit.OK
		case "settings":
			c.printSettings()
			return exit.OK
		}
		switch named, rest := findCommand(root, cmd.args); {
		case len(rest) > 0:
			return cmd.usageError(unknownCommand(named, rest[0]))
		case named == root:
			cli.HelpPrinter(c.stdout, rootHelp, root)
		default:
			cli.HelpPrinter(c.stdout, commandHelp, named)
		}
		return exit.OK
	})
}

func (c *console) printSettings() {
	t := c.newTable(columns{{name: "SETTING"}, {name: "DEFAULT"}, {name: "EFFECT"}})
	for _, s := range config.Settings() {
		t.row(s.Name, orDash(s.Default), s.Effect)
	}
	t.flush()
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
