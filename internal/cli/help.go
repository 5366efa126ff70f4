package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
	"queend/internal/server"
)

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
	fmt.Fprint(w, command.Reflow(text.String(), width))
}

func helpCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "help", "[COMMAND|commands|settings]", "print the help of queend or of a command",
		`Prints the same text as queend -help or queend COMMAND -help. help commands says
what each command does, and help settings lists the environment variables.`)
	cmd.Spec.ShellComplete = func(_ context.Context, help *cli.Command) {
		command.PrintCommands(c, help.Root())
		c.Printf("commands\nsettings\n")
	}
	return cmd.Action(0, 2, func() int {
		root := cmd.Spec.Root()
		switch strings.Join(cmd.Args, " ") {
		case "commands":
			cli.HelpPrinter(c.Stdout, commandsHelp, root)
			return exit.OK
		case "settings":
			printSettings(c)
			return exit.OK
		}
		switch named, rest := command.FindCommand(root, cmd.Args); {
		case len(rest) > 0:
			return cmd.UsageError(command.UnknownCommand(named, rest[0]))
		case named == root:
			cli.HelpPrinter(c.Stdout, rootHelp, root)
		default:
			cli.HelpPrinter(c.Stdout, commandHelp, named)
		}
		return exit.OK
	})
}

func printSettings(c *command.Console) {
	t := c.NewTable(command.Columns{{Name: "SETTING"}, {Name: "DEFAULT"}, {Name: "EFFECT"}})
	for _, s := range config.Settings() {
		t.Row(s.Name, command.OrDash(s.Default), s.Effect)
	}
	t.Flush()
}

func versionCommand(c *command.Console) *cli.Command {
	return command.New(c, "version", "", "print the version", "Prints the version of queend and of the Go release that built it.").
		Action(0, 0, func() int { return printVersion(c) })
}

func printVersion(c *command.Console) int {
	c.Printf("queend %s\n", server.DescribeBuild())
	return exit.OK
}
