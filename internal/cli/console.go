package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"queend/broker"
	"queend/internal/exit"
)

// console is where a command reads its environment from and writes to.
type console struct {
	environ        []string
	stdout, stderr io.Writer
	in             io.Reader // nil: the standard input
}

// command is what queend does besides serving. It returns the exit code.
type command struct {
	name, about string
	run         func(args []string, c *console) int
}

// flags is the command line of a command.
type flags struct {
	*flag.FlagSet
	c           *console
	args, about string
	arguments   []string // what follows the flags, without a --
}

// newFlags makes one; args is how its arguments are shown.
func newFlags(c *console, name, args, about string) *flags {
	f := &flags{FlagSet: flag.NewFlagSet("queend "+name, flag.ContinueOnError), c: c, args: args, about: about}
	f.SetOutput(io.Discard) // parse prints the error, with control characters escaped
	f.Usage = func() {}
	return f
}

// parse takes least to most arguments. When ok is false the command is over
// with code.
func (f *flags) parse(args []string, least, most int) (code int, ok bool) {
	err := f.Parse(args)
	late := f.lateFlag(args)
	switch n := f.NArg(); {
	case errors.Is(err, flag.ErrHelp):
		f.help()
		return exit.OK, false
	case err != nil:
		f.note("%v", err)
		f.showUsage()
		return exit.Usage, false
	case n < least || n > most:
		if i := slices.IndexFunc(f.arguments, func(arg string) bool { return strings.HasPrefix(arg, "-") }); i > 0 {
			f.note("%s stands behind an argument; flags stand before them", f.Arg(i))
		}
		f.showUsage()
		return exit.Usage, false
	case late != "":
		f.note("%s stands behind an argument; flags stand before them. If it is meant as an argument, put -- before it", late)
		f.showUsage()
		return exit.Usage, false
	}
	return exit.OK, true
}

// lateFlag returns the name of a flag of this command that stands among the
// arguments, where it would be taken for a payload or a path, and "" when there
// is none. It sets f.arguments, in which -- ends the search.
func (f *flags) lateFlag(args []string) string {
	f.arguments = f.Args()
	if before := len(args) - f.NArg(); before > 0 && args[before-1] == "--" {
		return ""
	}
	for i, arg := range f.Args() {
		if arg == "--" {
			f.arguments = slices.Delete(slices.Clone(f.arguments), i, i+1)
			break
		}
		written, _, _ := strings.Cut(arg, "=")
		name := strings.TrimPrefix(strings.TrimPrefix(written, "-"), "-")
		if name != written && (f.Lookup(name) != nil || name == "help" || name == "h") {
			return written
		}
	}
	return ""
}

// Arg returns an argument, "" when there are fewer.
func (f *flags) Arg(i int) string {
	if i >= len(f.arguments) {
		return ""
	}
	return f.arguments[i]
}

// NArg is the number of arguments.
func (f *flags) NArg() int { return len(f.arguments) }

// showUsage says in a line how the command is called.
func (f *flags) showUsage() {
	fmt.Fprintf(f.c.stderr, "usage: %s; -help says more\n", f.usage())
}

// usage is how the command is called. Flags stand in front of the arguments
// unless those say where.
func (f *flags) usage() string {
	args := f.args
	if !strings.Contains(args, "[flags]") {
		args = strings.TrimSpace("[flags] " + args)
	}
	return f.Name() + " " + args
}

// inRange refuses numbers of a flag that are not from least to most.
func inRange(name string, n, least, most int) error {
	if n < least || n > most {
		return fmt.Errorf("-%s: %d is not from %d to %d", name, n, least, most)
	}
	return nil
}

// oneOf refuses words of a flag that it does not know; none is fine.
func oneOf(name, word string, known ...string) error {
	if word != "" && !slices.Contains(known, word) {
		return fmt.Errorf("-%s: %q is not one of %s", name, word, strings.Join(known, ", "))
	}
	return nil
}

// misused reports the value of a flag that cannot be.
func (f *flags) misused(err error) int {
	f.note("%v", err)
	return exit.Usage
}

func (f *flags) help() {
	fmt.Fprintf(f.c.stdout, "Usage: %s\n\n%s\n\nFlags:\n", f.usage(), f.about)
	f.SetOutput(f.c.stdout)
	f.PrintDefaults()
}

// fail reports why a command that looks at files could not.
func (c *console) fail(name string, err error) int {
	c.say("queend "+name, "%v", err)
	if errors.Is(err, broker.ErrLocked) {
		fmt.Fprintln(c.stderr, "A directory in use changes while it is read. Stop the broker, or look at a copy.")
	}
	return exit.CodeOf(err)
}
