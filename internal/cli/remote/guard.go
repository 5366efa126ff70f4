package remote

import "queend/internal/cli/exit"

// ConfirmHelp ends the description of every command that has a guard.
const ConfirmHelp = `

The command shows what it would do and asks. Without a terminal it needs -yes.`

// guard keeps a command from destroying anything without the user's consent.
type guard struct {
	r           *Remote
	yes, dryRun bool
}

// guard adds the flags -yes and -dry-run to a command.
func (r *Remote) guard() *guard {
	g := &guard{r: r}
	r.BoolFlag(&g.yes, "yes", "do it without asking")
	r.BoolFlag(&g.dryRun, "dry-run", "only show what would be done")
	return g
}

// run calls apply if the user agrees to plan, which completes the sentence "This would".
// preview is what -dry-run prints with -json. run returns the exit code.
func (g *guard) run(plan string, preview any, apply func() int) int {
	if g.dryRun {
		return g.r.Result(preview, "would %s", plan)
	}
	if code := g.r.Confirm(g.yes, plan); code != exit.OK {
		return code
	}
	return apply()
}
