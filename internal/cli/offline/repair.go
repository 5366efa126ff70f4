package offline

import (
	"errors"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"queend/internal/backup/fsck"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

func RepairCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "repair", "DIR", "plan the repair of a damaged data directory; -write applies it",
		`Shows how a damaged data directory can be made to start again, and which data
that loses. With -write it makes the changes and moves everything it removes to
quarantine/. Copy the directory first. Exits with 3 if no safe repair is known,
or if a repair is needed and -write is not given.

It refuses the directory of a cluster's member: use queend cluster replace.`)
	var write, asJSON bool
	cmd.BoolFlag(&write, "write", "apply the repair")
	cmd.BoolFlag(&asJSON, "json", "print one JSON object")
	cmd.SpaceFlag()
	return cmd.Action(1, 1, func() int {
		r, err := fsck.RepairDir(cmd.Arg(0), write, c.CheckSpace)
		if errors.Is(err, fsck.ErrNoRepair) {
			fmt.Fprintf(c.Stderr, "queend repair: %v\nNothing was changed.\n", err)
			return exit.Damaged
		}
		if err != nil {
			return c.Fail("repair", err)
		}
		if asJSON {
			command.PrintJSON(c.Stdout,
				map[string]any{"steps": r.Steps, "losses": r.Losses, "bytes": r.Bytes, "done": write})
		} else {
			printRepair(c.Stdout, r, write)
		}
		if len(r.Steps) > 0 && !write {
			if err := c.ClaimSpace(cmd.Arg(0), r.Bytes); err != nil {
				cmd.Note("%v", err)
			}
			return exit.Damaged
		}
		return exit.OK
	})
}

func printRepair(w io.Writer, r *fsck.Repair, done bool) {
	if len(r.Steps) == 0 {
		fmt.Fprintln(w, "nothing to do: a start copes with what is there")
		return
	}
	for _, text := range r.Losses {
		fmt.Fprintf(w, "lost: %s\n", command.Escape(text))
	}
	if len(r.Losses) == 0 {
		fmt.Fprintln(w, "lost: nothing")
	}
	verb := "would"
	if done {
		verb = "done"
	}
	for _, text := range r.Steps {
		fmt.Fprintf(w, "%s: %s\n", verb, command.Escape(text))
	}
	if !done {
		fmt.Fprintln(w, "nothing was changed; add -write to do it, on a copy first if you can")
	}
}
