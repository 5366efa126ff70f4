package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/internal/program/exit"
)

// command builds one command of the library and gives its implementation the parsed
// arguments. A command is defined by newCommand, one call for each flag, and action.
// The whole tree is built on every start, so a definition must do no real work.
type command struct {
	spec *cli.Command
	c    *console
	args []string // positional arguments, set before the action runs
}

// newCommand starts the definition of a command. name is what follows "queend" on
// the command line, and argsUsage shows its positional arguments in the help.
func (c *console) newCommand(name, argsUsage, summary, description string) *command {
	return &command{c: c, spec: &cli.Command{
		Name:          name[strings.LastIndex(name, " ")+1:],
		Usage:         summary,
		UsageText:     strings.TrimSpace("queend " + name + " [flags] " + argsUsage),
		Description:   description,
		ShellComplete: c.complete(),
		// Returning the error leaves the report to console.run, which escapes it.
		OnUsageError: func(_ context.Context, _ *cli.Command, err error, _ bool) error { return err },
	}}
}

// newParent returns a command that only has subcommands.
func (c *console) newParent(name, summary, description string, subcommands ...*cli.Command) *cli.Command {
	parent := c.newCommand(name, "", summary, description)
	var names []string
	for _, sub := range subcommands {
		names = append(names, sub.Name)
	}
	parent.spec.Commands = subcommands
	parent.spec.UsageText = "queend " + name + " " + strings.Join(names, "|") + " [flags] [arguments]"
	return parent.action(0, 0, func() int { return c.printUsage(parent.spec) })
}

// action completes the definition. run is called if there are least to most
// positional arguments, and returns the exit code.
func (cmd *command) action(least, most int, run func() int) *cli.Command {
	cmd.spec.Action = func(_ context.Context, parsed *cli.Command) error {
		if cmd.args = parsed.Args().Slice(); len(cmd.args) < least || len(cmd.args) > most {
			if err := mistypedFlag(parsed, cmd.args); err != nil && len(cmd.args) > most {
				cmd.note("%v", err)
			}
			cmd.c.code = cmd.c.printUsage(parsed)
		} else {
			cmd.c.code = run()
		}
		return nil
	}
	return cmd.spec
}

// The flag helpers store the flag in *p, whose current value is the default. A word
// in backquotes in the usage names the flag's value in the help.

func (cmd *command) stringFlag(p *string, name, usage string) {
	cmd.addFlag(&cli.StringFlag{Name: name, Usage: usage, Value: *p, Destination: p, Local: true})
}

func (cmd *command) boolFlag(p *bool, name, usage string) {
	cmd.addFlag(&cli.BoolFlag{Name: name, Usage: usage, Value: *p, Destination: p, Local: true})
}

func (cmd *command) intFlag(p *int, name, usage string) {
	cmd.addFlag(&cli.IntFlag{Name: name, Usage: usage, Value: *p, Destination: p, Local: true, HideDefault: *p == 0})
}

func (cmd *command) durationFlag(p *time.Duration, name, usage string) {
	cmd.addFlag(&cli.DurationFlag{Name: name, Usage: usage, Value: *p, Destination: p, Local: true, HideDefault: *p == 0})
}

// eachFlag calls take for every occurrence of a flag. The library's slice and map flags
// would split the values at commas.
func (cmd *command) eachFlag(name, usage string, take func(string) error) {
	cmd.addFlag(&cli.StringFlag{Name: name, Usage: usage, Validator: take, Local: true})
}

// listFlag collects the values of a flag that may be repeated.
func (cmd *command) listFlag(p *[]string, name, usage string) {
	cmd.eachFlag(name, usage+"; may be repeated", func(value string) error {
		*p = append(*p, value)
		return nil
	})
}

// offsetFlag adds -offset. *p stays nil without it, because 0 is an offset.
func (cmd *command) offsetFlag(p **int64, usage string) {
	cmd.eachFlag("offset", usage, func(text string) error {
		n, err := strconv.ParseUint(text, 10, 63)
		if err != nil {
			return errors.New("an offset is a whole number of 0 or more")
		}
		*p = new(int64(n))
		return nil
	})
}

func (cmd *command) addFlag(f cli.Flag) { cmd.spec.Flags = append(cmd.spec.Flags, f) }

// arg returns a positional argument, or "" if there are fewer.
func (cmd *command) arg(i int) string {
	if i >= len(cmd.args) {
		return ""
	}
	return cmd.args[i]
}

// note writes a line to the standard error. Subcommands use their parent's name.
func (cmd *command) note(format string, args ...any) {
	cmd.c.printError(cmd.prefix(), format, args...)
}

func (cmd *command) prefix() string { return strings.Join(cmd.spec.Path()[:2], " ") }

// explain is note for a text that belongs to the result, and so fits the terminal like that.
func (cmd *command) explain(format string, args ...any) {
	fmt.Fprintln(cmd.c.stderr, paragraph(cmd.c.errWidth, "", cmd.prefix()+": "+fmt.Sprintf(format, args...)))
}

// suggest is explain for a text that ends in a result of commandLine.
func (cmd *command) suggest(text, line string) {
	if cmd.c.errWidth == 0 {
		cmd.note("%s: %s", text, line)
		return
	}
	cmd.explain("%s:", text)
	fmt.Fprintln(cmd.c.stderr, cmd.c.pasteable(cmd.c.errWidth, "  ", line))
}

// usageError reports an invalid flag value and returns the exit code for it.
func (cmd *command) usageError(err error) int {
	cmd.note("%v", err)
	return exit.Usage
}

// notEmpty returns an error if one of the flags was given an empty value. An unset shell
// variable must not widen a change from one partition or group to all of them.
func (cmd *command) notEmpty(names ...string) error {
	for _, name := range names {
		if cmd.spec.IsSet(name) && cmd.spec.String(name) == "" {
			return fmt.Errorf("-%s is empty; give it a value or leave it out", name)
		}
	}
	return nil
}

// inRange returns an error if the value of a flag is outside least to most.
func inRange(name string, n, least, most int) error {
	if n < least || n > most {
		return fmt.Errorf("-%s: %d is not from %d to %d", name, n, least, most)
	}
	return nil
}

// oneOf returns an error if the value of a flag is neither empty nor one of known.
func oneOf(name, word string, known ...string) error {
	if word != "" && !slices.Contains(known, word) {
		return fmt.Errorf("-%s: %q is not one of %s", name, word, strings.Join(known, ", "))
	}
	return nil
}
