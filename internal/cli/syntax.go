package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"
)

// normalize rewrites the words after a command name as "--flag=value ... -- argument
// ...", the one form that the library reads without guessing. It gives queend the
// syntax of Go's flag package, plus flags after arguments. The library alone would
//
//   - read -yes= as true, so an unset shell variable could confirm a purge;
//   - trim arguments, and read the payload " -json" as a flag;
//   - reject the payload -hello, and ignore all flags after the payload -5;
//   - read the arguments beside -help as help topics;
//   - run the subcommand in "dlq -group g purge" without the flag before it.
//
// After the first argument, a word is a flag only if the command has that flag.
func normalize(cmd *cli.Command, words []string) ([]string, error) {
	var flags, args []string
	for i := 0; i < len(words); i++ {
		word := words[i]
		name, value, hasValue := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-"), "=")
		known, takesValue := lookupFlag(cmd, name)
		switch dashed := len(word) > 1 && word[0] == '-'; {
		case word == "--":
			args, i = append(args, words[i+1:]...), len(words)
		case !dashed && len(args) == 0 && (len(cmd.Commands) > 0 || i > 0 && words[i-1] == "--"):
			// No flags follow an unknown subcommand, or a -- that was the last flag's value.
			args, i = words[i:], len(words)
		case dashed && (name == "help" || name == "h"):
			return append(flags, "--help"), nil
		case !dashed || !known && len(args) > 0:
			args = append(args, word)
		case !known:
			return nil, fmt.Errorf("flag provided but not defined: -%s", name)
		case !takesValue && hasValue && value == "":
			return nil, fmt.Errorf(`invalid boolean value "" for -%s`, name)
		case !takesValue || hasValue:
			flags = append(flags, "--"+name+"="+value)
		case i+1 == len(words):
			return nil, fmt.Errorf("flag needs an argument: -%s", name)
		default:
			i++
			flags = append(flags, "--"+name+"="+words[i])
		}
	}
	if len(cmd.Commands) > 0 && len(args) > 0 {
		return nil, unknownCommand(cmd, args[0])
	}
	return slices.Concat(flags, []string{"--"}, args), nil
}

func lookupFlag(cmd *cli.Command, name string) (known, takesValue bool) {
	for _, f := range cmd.Flags {
		if slices.Contains(f.Names(), name) {
			_, isBool := f.(*cli.BoolFlag)
			return true, !isBool
		}
	}
	return false, false
}

var errUnknownArgument = errors.New("unknown argument")

// unknownCommand returns the error for a word that stands where a subcommand of cmd
// is expected, with the most similar subcommand as a suggestion.
func unknownCommand(cmd *cli.Command, word string) error {
	hint := ""
	switch similar := cli.SuggestCommand(cmd.Commands, word); {
	case cmd.Command(word) != nil:
		hint = "a command comes before its flags; "
	case cmd.Command(similar) != nil:
		hint = fmt.Sprintf("did you mean %q? ", similar)
	}
	return fmt.Errorf("%w %q; %ssee queend -help", errUnknownArgument, word, hint)
}
