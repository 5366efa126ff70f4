// Package command defines a command of queend on top of github.com/urfave/cli. Normalize keeps the
// flag syntax that scripts depend on where that library differs. [Console] has the standard streams, with
// escaping, tables, colours, progress and JSON input.
package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/exit"
)

// Command builds one command of the library and gives its implementation the parsed
// arguments. A command is defined by New, one call for each flag, and Action.
// The whole tree is built on every start, so a definition must do no real work.
type Command struct {
	Spec *cli.Command
	*Console
	Args []string // positional arguments, set before the action runs
}

// New starts the definition of a command. name is what follows "queend" on
// the command line, and argsUsage shows its positional arguments in the help.
func New(c *Console, name, argsUsage, summary, description string) *Command {
	return &Command{Console: c, Spec: &cli.Command{
		Name:          name[strings.LastIndex(name, " ")+1:],
		Usage:         summary,
		UsageText:     strings.TrimSpace("queend " + name + " [flags] " + argsUsage),
		Description:   description,
		ShellComplete: Complete(c),
		// Returning the error leaves the report to the caller of the library, which escapes it.
		OnUsageError: func(_ context.Context, _ *cli.Command, err error, _ bool) error { return err },
	}}
}

// NewParent returns a command that only has subcommands.
func NewParent(c *Console, name, summary, description string, subcommands ...*cli.Command) *cli.Command {
	parent := New(c, name, "", summary, description)
	var names []string
	for _, sub := range subcommands {
		names = append(names, sub.Name)
	}
	parent.Spec.Commands = subcommands
	parent.Spec.UsageText = "queend " + name + " " + strings.Join(names, "|") + " [flags] [arguments]"
	return parent.Action(0, 0, func() int { return PrintUsage(c, parent.Spec) })
}

// Action completes the definition. run is called if there are least to most
// positional arguments, and returns the exit code.
func (cmd *Command) Action(least, most int, run func() int) *cli.Command {
	cmd.Spec.Action = func(_ context.Context, parsed *cli.Command) error {
		if cmd.Args = parsed.Args().Slice(); len(cmd.Args) < least || len(cmd.Args) > most {
			cmd.Code = PrintUsage(cmd.Console, parsed)
		} else {
			cmd.Code = run()
		}
		return nil
	}
	return cmd.Spec
}

// The flag helpers store the flag in *p, whose current value is the default. A word
// in backquotes in the usage names the flag's value in the help.

func (cmd *Command) StringFlag(p *string, name, usage string) {
	cmd.addFlag(&cli.StringFlag{Name: name, Usage: usage, Value: *p, Destination: p, Local: true})
}

func (cmd *Command) BoolFlag(p *bool, name, usage string) {
	cmd.addFlag(&cli.BoolFlag{Name: name, Usage: usage, Value: *p, Destination: p, Local: true})
}

func (cmd *Command) IntFlag(p *int, name, usage string) {
	cmd.addFlag(&cli.IntFlag{Name: name, Usage: usage, Value: *p, Destination: p, Local: true, HideDefault: *p == 0})
}

func (cmd *Command) DurationFlag(p *time.Duration, name, usage string) {
	cmd.addFlag(&cli.DurationFlag{Name: name, Usage: usage, Value: *p, Destination: p, Local: true, HideDefault: *p == 0})
}

// EachFlag calls take for every occurrence of a flag. The library's slice and map flags
// would split the values at commas.
func (cmd *Command) EachFlag(name, usage string, take func(string) error) {
	cmd.addFlag(&cli.StringFlag{Name: name, Usage: usage, Validator: take, Local: true})
}

// ListFlag collects the values of a flag that may be repeated.
func (cmd *Command) ListFlag(p *[]string, name, usage string) {
	cmd.EachFlag(name, usage+"; may be repeated", func(value string) error {
		*p = append(*p, value)
		return nil
	})
}

// OffsetFlag adds -offset. *p stays nil without it, because 0 is an offset.
func (cmd *Command) OffsetFlag(p **int64, usage string) {
	cmd.EachFlag("offset", usage, func(text string) error {
		n, err := strconv.ParseUint(text, 10, 63)
		if err != nil {
			return errors.New("an offset is a whole number of 0 or more")
		}
		*p = new(int64(n))
		return nil
	})
}

// SpaceFlag lets a user overrule CheckSpace, which knows nothing of compression or of wrong reports.
func (cmd *Command) SpaceFlag() {
	cmd.BoolFlag(&cmd.SkipSpaceCheck, "skip-space-check", "write even if the disk reports too little free space")
}

func (cmd *Command) addFlag(f cli.Flag) { cmd.Spec.Flags = append(cmd.Spec.Flags, f) }

// Arg returns a positional argument, or "" if there are fewer.
func (cmd *Command) Arg(i int) string {
	if i >= len(cmd.Args) {
		return ""
	}
	return cmd.Args[i]
}

// Note writes a line to the standard error. Subcommands use their parent's name.
func (cmd *Command) Note(format string, args ...any) {
	cmd.PrintError(cmd.prefix(), format, args...)
}

func (cmd *Command) prefix() string { return strings.Join(cmd.Spec.Path()[:2], " ") }

// Explain is Note for a text that belongs to the result, and so fits the terminal like that.
func (cmd *Command) Explain(format string, args ...any) {
	fmt.Fprintln(cmd.Stderr, Paragraph(cmd.ErrWidth, "", cmd.prefix()+": "+fmt.Sprintf(format, args...)))
}

// Suggest is Explain for a text that ends in a command line for the user to paste.
func (cmd *Command) Suggest(text, line string) {
	if cmd.ErrWidth == 0 {
		cmd.Note("%s: %s", text, line)
		return
	}
	cmd.Explain("%s:", text)
	fmt.Fprintln(cmd.Stderr, cmd.Pasteable(cmd.ErrWidth, "  ", line))
}

// UsageError reports an invalid flag value and returns the exit code for it.
func (cmd *Command) UsageError(err error) int {
	cmd.Note("%v", err)
	return exit.Usage
}

// NotEmpty returns an error if one of the flags was given an empty value. An unset shell
// variable must not widen a change from one partition or group to all of them.
func (cmd *Command) NotEmpty(names ...string) error {
	for _, name := range names {
		if cmd.Spec.IsSet(name) && cmd.Spec.String(name) == "" {
			return fmt.Errorf("-%s is empty; give it a value or leave it out", name)
		}
	}
	return nil
}

// InRange returns an error if the value of a flag is outside least to most.
func InRange(name string, n, least, most int) error {
	if n < least || n > most {
		return fmt.Errorf("-%s: %d is not from %d to %d", name, n, least, most)
	}
	return nil
}

// OneOf returns an error if the value of a flag is neither empty nor one of known.
func OneOf(name, word string, known ...string) error {
	if word != "" && !slices.Contains(known, word) {
		return fmt.Errorf("-%s: %q is not one of %s", name, word, strings.Join(known, ", "))
	}
	return nil
}

// PrintUsage prints how cmd is called and returns the exit code of a usage error.
func PrintUsage(c *Console, cmd *cli.Command) int {
	fmt.Fprintf(c.Stderr, "usage: %s; -help says more\n", cmd.UsageText)
	return exit.Usage
}
