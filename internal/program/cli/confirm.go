package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"queend/internal/program/exit"
)

// confirmHelp ends the description of every command that has a guard.
const confirmHelp = `

The command shows what it would do and asks. Without a terminal it needs -yes.`

// guard keeps a command from destroying anything without the user's consent.
type guard struct {
	r           *remote
	yes, dryRun bool
}

// guard adds the flags -yes and -dry-run to a command.
func (r *remote) guard() *guard {
	g := &guard{r: r}
	r.boolFlag(&g.yes, "yes", "do it without asking")
	r.boolFlag(&g.dryRun, "dry-run", "only show what would be done")
	return g
}

// run calls apply if the user agrees to plan, which completes the sentence "This would".
// preview is what -dry-run prints with -json. run returns the exit code.
func (g *guard) run(plan string, preview any, apply func() int) int {
	if g.dryRun {
		return g.r.result(preview, "would %s", plan)
	}
	if code := g.r.confirm(g.yes, plan); code != exit.OK {
		return code
	}
	return apply()
}

// confirm returns exit.OK if yes is set or the user agrees to plan. Otherwise it says why not.
func (cmd *command) confirm(yes bool, plan string) int {
	switch {
	case yes:
		return exit.OK
	case !cmd.c.interactive:
		cmd.note("this would %s", plan)
		cmd.note("nothing was changed; add -yes to do it")
		return exit.Usage
	}
	fmt.Fprintf(cmd.c.stderr, "This would %s.\nContinue? [y/N] ", escape(plan))
	answer, err := bufio.NewReader(cmd.c.stdin).ReadString('\n')
	if errors.Is(err, io.EOF) {
		answer = ""
		fmt.Fprintln(cmd.c.stderr)
	} else if err != nil {
		cmd.note("%v", err)
		return exit.Failure
	}
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		cmd.note("nothing was changed")
		return exit.Failure
	}
	return exit.OK
}
