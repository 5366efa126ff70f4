package remote

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// completionTimeout is how long a press of the tab key may wait for the broker.
const completionTimeout = 2 * time.Second

// completeNames extends the completion of a command by the names of queues, groups, namespaces
// and options. It offers the first three for the flags -queue and -group, and for the arguments that
// argsUsage calls QUEUE, GROUP and NAMESPACE. Errors would garble the prompt, so they stay silent.
func (r *Remote) completeNames(argsUsage string) cli.ShellCompleteFunc {
	others := r.Spec.ShellComplete
	return func(ctx context.Context, cmd *cli.Command) {
		_, typed := command.FindCommand(cmd.Root(), r.Words[:len(r.Words)-1])
		wanted := wantedAfter(cmd, typed, strings.Fields(argsUsage))
		if wanted == "NAME=VALUE..." && typed[len(typed)-1] != "=" { // bash makes a word of the =
			for _, name := range command.OptionHelp.Names() {
				r.Printf("%s=\n", name)
			}
			return
		}
		if len(cmd.Commands) > 0 || wanted != "QUEUE" && wanted != "GROUP" && wanted != "NAMESPACE" {
			others(ctx, cmd)
			return
		}
		r.Stderr, r.timeout = io.Discard, completionTimeout
		if r.connect() != exit.OK {
			return
		}
		names := r.names(wanted)
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			// The bash script expands its candidates, so a name such as $(reboot) would be
			// run. Both scripts read a colon as the start of a description.
			if command.IsShellWord(name) && !strings.Contains(name, ":") && name[0] != '-' {
				r.Printf("%s\n", name)
			}
		}
	}
}

// wantedAfter returns the placeholder of the word that follows the typed ones: the name
// of a flag in capitals, or one of the command's arguments.
func wantedAfter(cmd *cli.Command, typed, arguments []string) string {
	if n := len(typed); n > 0 && strings.HasPrefix(typed[n-1], "-") {
		// This is a flag that waits for its value, a switch, or the start of a flag.
		name := strings.TrimLeft(typed[n-1], "-")
		if known, takesValue := command.LookupFlag(cmd, name); takesValue {
			return strings.ToUpper(name)
		} else if !known {
			return ""
		}
	}
	words, err := command.Normalize(cmd, typed)
	given := len(words) - 1 - slices.Index(words, "--")
	if last := len(arguments) - 1; given > last && last >= 0 && strings.Contains(arguments[last], "...") {
		given = last
	}
	if err != nil || given >= len(arguments) {
		return ""
	}
	return strings.Trim(arguments[given], "[]")
}

// names returns the names of all queues, groups or namespaces, and none if the request fails.
func (r *Remote) names(kind string) (names []string) {
	ctx, cancel := r.Context(0)
	defer cancel()
	if kind == "GROUP" {
		groups, _ := r.Groups(ctx) //nolint:errcheck // there is then nothing to offer
		for _, g := range groups {
			names = append(names, g.Name)
		}
		return names
	}
	if kind == "NAMESPACE" {
		namespaces, _ := r.KVNamespaces(ctx) //nolint:errcheck // there is then nothing to offer
		for _, ns := range namespaces {
			names = append(names, ns.Name)
		}
		return names
	}
	queues, _ := r.Queues(ctx) //nolint:errcheck // there is then nothing to offer
	for _, q := range queues {
		names = append(names, q.Name)
	}
	return names
}
