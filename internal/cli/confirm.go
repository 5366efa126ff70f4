package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"queend/internal/exit"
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
	r := g.r
	switch {
	case g.dryRun:
		return r.result(preview, "would %s", plan)
	case g.yes:
		return apply()
	case !r.c.interactive:
		r.note("this would %s", plan)
		r.note("nothing was changed; add -yes to do it")
		return exit.Usage
	}
	fmt.Fprintf(r.c.stderr, "This would %s.\nContinue? [y/N] ", escape(plan))
	answer, err := bufio.NewReader(r.c.stdin).ReadString('\n')
	if errors.Is(err, io.EOF) {
		answer = ""
		fmt.Fprintln(r.c.stderr)
	} else if err != nil {
		return r.failed(err)
	}
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		return r.failed(errors.New("nothing was changed"))
	}
	return apply()
}
