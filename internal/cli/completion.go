package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// bashOverrides replaces two functions of the library's bash script. The first needs
// the bash-completion package, which servers often lack. The second passes the typed
// words to eval unquoted, so that completing "queend dlq purge -yes q > f" would turn
// CompletionRequest into a file name and run the purge. The first also keeps bash from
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
  printf '%q ' "${COMP_WORDS[@]:0:count}" ` + command.CompletionRequest + `
}
`

// completionCommand turns on completion for root and returns the command that prints
// the library's scripts.
func completionCommand(c *command.Console, root *cli.Command) *cli.Command {
	var scripts *cli.Command // hidden; has one subcommand for each shell
	root.EnableShellCompletion = true
	root.ConfigureShellCompletionCommand = func(builtin *cli.Command) { scripts = builtin }
	shells := []string{"bash", "zsh"}
	cmd := command.New(c, "completion", "bash|zsh", "print the completion script for bash or zsh",
		"Prints a script that makes the shell complete the commands and flags of queend, and\nthe names of queues and groups:\n\n  source <(queend completion bash)")
	cmd.Spec.ShellComplete = command.Complete(c, shells...)
	return cmd.Action(1, 1, func() int {
		shell := cmd.Arg(0)
		if !slices.Contains(shells, shell) {
			return cmd.UsageError(fmt.Errorf("%q is not bash or zsh", shell))
		}
		if err := scripts.Command(shell).Action(context.Background(), root); err != nil {
			cmd.Note("%v", err)
			return exit.Failure
		}
		if shell == "bash" {
			c.Printf("%s", bashOverrides)
		}
		return exit.OK
	})
}
