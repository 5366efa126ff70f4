package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/internal/program/exit"
)

// completionRequest is the last word of the command line when a completion script
// calls queend. The library then prints candidates instead of running the command.
const completionRequest = "--generate-shell-completion"

// bashOverrides replaces two functions of the library's bash script. The first needs
// the bash-completion package, which servers often lack. The second passes the typed
// words to eval unquoted, so that completing "queend dlq purge -yes q > f" would turn
// completionRequest into a file name and run the purge. The first also keeps bash from
// offering files where none can stand, and from adding a space after "NAME=".
const bashOverrides = `
__queend_init_completion() {
  case "${COMP_WORDS[COMP_CWORD - 1]/#--/-}" in
    -role | -action | -from | -to) compopt +o default +o bashdefault ;;
  esac
  if [[ "${COMP_WORDS[*]:1:2}" == "queue configure" ]]; then
    compopt +o default +o bashdefault
    [[ $COMP_CWORD -gt 3 && "${COMP_WORDS[COMP_CWORD]}" != -* && "${COMP_WORDS[COMP_CWORD - 1]}" != -reset ]] && compopt -o nospace
  fi
  return 0
} 2>/dev/null

__queend_build_completion_request() {
  local count=$COMP_CWORD
  [[ "${COMP_WORDS[count]}" == -* ]] && count=$((count + 1))
  printf '%q ' "${COMP_WORDS[@]:0:count}" ` + completionRequest + `
}
`

// completionCommand turns on completion for root and returns the command that prints
// the library's scripts.
func completionCommand(c *console, root *cli.Command) *cli.Command {
	var scripts *cli.Command // hidden; has one subcommand for each shell
	root.EnableShellCompletion = true
	root.ConfigureShellCompletionCommand = func(builtin *cli.Command) { scripts = builtin }
	shells := []string{"bash", "zsh"}
	cmd := c.newCommand("completion", "bash|zsh", "print the completion script for bash or zsh",
		"Prints a script that makes the shell complete the commands and flags of queend, and\nthe names of queues and groups:\n\n  source <(queend completion bash)")
	cmd.spec.ShellComplete = c.complete(shells...)
	return cmd.action(1, 1, func() int {
		shell := cmd.arg(0)
		if !slices.Contains(shells, shell) {
			return cmd.usageError(fmt.Errorf("%q is not bash or zsh", shell))
		}
		if err := scripts.Command(shell).Action(context.Background(), root); err != nil {
			cmd.note("%v", err)
			return exit.Failure
		}
		if shell == "bash" {
			c.printf("%s", bashOverrides)
		}
		return exit.OK
	})
}

// complete returns a function that prints the completion candidates of a command:
// its flags, or else its subcommands and the given words. The library's default
// offers only --flag, which does not match a word that starts with one dash.
func (c *console) complete(words ...string) cli.ShellCompleteFunc {
	return func(_ context.Context, cmd *cli.Command) {
		typed := c.args[max(len(c.args)-2, 0)]
		if len(c.args) > 1 && strings.HasPrefix(typed, "-") {
			dashes := typed[:len(typed)-len(strings.TrimLeft(typed, "-"))]
			if _, takesValue := lookupFlag(cmd, typed[len(dashes):]); takesValue {
				// Without candidates the shell completes a file name; -to must not become -token.
				for _, value := range flagValues(cmd, typed[len(dashes):]) {
					c.printf("%s\n", value)
				}
				return
			}
			for _, f := range cmd.VisibleFlags() {
				if name := dashes + f.Names()[0]; strings.HasPrefix(name, typed) && name != typed {
					c.printf("%s\n", name)
				}
			}
		} else if !cmd.Args().Present() {
			c.printCommands(cmd)
			for _, word := range words {
				c.printf("%s\n", word)
			}
		}
	}
}

var auditActions = []string{
	"backup", "cluster.add", "cluster.promote", "cluster.remove", "cluster.transfer", "cluster.upgrade",
	"cluster.voters", "dlq.delete", "dlq.replay", "group.delete", "group.pause", "group.resume", "group.seek",
	"group.skip", "group.subscription", "kv.delete", "kv.incr", "kv.put", "lock.acquire", "lock.release",
	"lock.renew", "maintenance.pop", "maintenance.push", "maintenance.switches", "queue.configure", "queue.delete",
	"queue.import", "queue.purge", "spool.clear", "timer.cancel", "timer.fire", "timer.purge", "timer.schedule",
}

// flagValues returns the values of a flag, or some examples if it takes a time.
func flagValues(cmd *cli.Command, flag string) []string {
	switch {
	case flag == "role":
		return []string{"read-only", "write-only", "read-write", "admin"}
	case flag == "action":
		return auditActions
	case flag == "reset":
		return optionHelp.names()
	case flag == "to" && cmd.Name == "seek":
		return []string{"beginning", "end", "1h", "1d"}
	case flag == "to" || flag == "from":
		return []string{"1h", "1d"}
	}
	return nil
}

// printCommands prints the subcommands of cmd as completion candidates.
func (c *console) printCommands(cmd *cli.Command) {
	for _, sub := range cmd.VisibleCommands() {
		c.printf("%s:%s\n", sub.Name, sub.Usage)
	}
}
