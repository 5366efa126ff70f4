package command

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"
)

// Normalize rewrites the words after a command name as "--flag=value ... -- argument
// ...", the one form that the library reads without guessing. It gives queend the
// syntax of Go's flag package, plus flags after arguments. The library alone would
//
//   - trim arguments, and read the payload " -json" as a flag;
//   - read the number 0600 as octal;
//   - read the arguments beside -help as help topics;
//   - run the subcommand in "dlq -group g purge" without the flag before it.
//
// After the first argument, a word with a dash is an argument only if no flag could be written like it, such as -5.
func Normalize(cmd *cli.Command, words []string) ([]string, error) {
	var flags, args []string
	for i := 0; i < len(words); i++ {
		word := words[i]
		name, value, hasValue := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-"), "=")
		known, takesValue := LookupFlag(cmd, name)
		switch dashed := len(word) > 1 && word[0] == '-'; {
		case word == "--":
			args, i = append(args, words[i+1:]...), len(words)
		case !dashed && len(args) == 0 && (len(cmd.Commands) > 0 || i > 0 && words[i-1] == "--"):
			// No flags follow an unknown subcommand, or a -- that was the last flag's value.
			args, i = words[i:], len(words)
		case dashed && (name == "help" || name == "h"):
			return append(flags, "--help"), nil
		case !dashed, len(args) > 0 && !flagName.MatchString(name):
			args = append(args, word)
		case !known && len(args) > 0:
			return nil, fmt.Errorf("%w (as an argument, it needs -- before it)", unknownFlag(cmd, name, nil))
		case !known:
			return nil, unknownFlag(cmd, name, words[i+1:])
		case hasValue:
			flags = append(flags, flagWord(cmd, name, value))
		case !takesValue:
			flags = append(flags, "--"+name)
		case i+1 == len(words):
			return nil, fmt.Errorf("flag needs an argument: -%s", name)
		default:
			i++
			flags = append(flags, flagWord(cmd, name, words[i]))
		}
	}
	if len(cmd.Commands) > 0 && len(args) > 0 {
		return nil, UnknownCommand(cmd, args[0])
	}
	return slices.Concat(flags, []string{"--"}, args), nil
}

var flagName = regexp.MustCompile(`^[A-Za-z][\w-]*$`)

// flagWord joins a flag and its value.
func flagWord(cmd *cli.Command, name, value string) string {
	if _, isInt := findFlag(cmd, name).(*cli.IntFlag); isInt {
		value = Unpadded(value)
	}
	return "--" + name + "=" + value
}

var paddedNumber = regexp.MustCompile(`^([+-]?)(?:0_?)+([0-9][0-9_.]*)$`)

// Unpadded removes the leading zeros of a decimal number, with which Go would read it as octal.
// A number that names its base, such as 0x10, cannot be misread and stays as it is.
func Unpadded(number string) string { return paddedNumber.ReplaceAllString(number, "$1$2") }

// findFlag returns nil if cmd has no such flag.
func findFlag(cmd *cli.Command, name string) cli.Flag {
	for _, f := range cmd.Flags {
		if slices.Contains(f.Names(), name) {
			return f
		}
	}
	return nil
}

// LookupFlag reports whether cmd has a flag, and whether that takes a value.
func LookupFlag(cmd *cli.Command, name string) (known, takesValue bool) {
	f := findFlag(cmd, name)
	_, isBool := f.(*cli.BoolFlag)
	return f != nil, f != nil && !isBool
}

var ErrUnknownArgument = errors.New("unknown argument")

// UnknownCommand returns the error for a word that stands where a subcommand of cmd
// is expected, with a suggestion if it is a near miss.
func UnknownCommand(cmd *cli.Command, word string) error {
	var names []string
	for _, sub := range cmd.VisibleCommands() {
		names = append(names, sub.Name)
	}
	hint := DidYouMean(word, names)
	if cmd.Command(word) != nil {
		hint = "a command comes before its flags; "
	}
	return fmt.Errorf("%w %q; %ssee queend -help", ErrUnknownArgument, word, hint)
}

// unknownFlag returns the error for a flag that cmd does not have. rest are the words after it.
func unknownFlag(cmd *cli.Command, name string, rest []string) error {
	for i := range rest {
		if sub, _ := FindCommand(cmd, rest[i:]); sub != cmd {
			call, _, _ := strings.Cut(sub.UsageText, " [flags]")
			return fmt.Errorf("%w -%s; flags follow the command, as in: %s -%s", ErrUnknownArgument, name, call, name)
		}
	}
	var names []string
	for _, f := range cmd.Flags {
		names = append(names, "-"+f.Names()[0])
	}
	hint := strings.TrimRight("; "+DidYouMean("-"+name, names), "; ")
	return fmt.Errorf("flag provided but not defined: -%s%s", name, hint)
}

// FindCommand follows the leading words of args down the command tree. It returns
// the command that they name and the remaining words.
func FindCommand(cmd *cli.Command, args []string) (*cli.Command, []string) {
	for len(args) > 0 && cmd.Command(args[0]) != nil {
		cmd, args = cmd.Command(args[0]), args[1:]
	}
	return cmd, args
}
