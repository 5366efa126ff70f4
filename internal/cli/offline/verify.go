// Package offline has the commands that work on a data directory that no broker is using: verify,
// repair, dump, and those that prepare or rescue the directory of a cluster's member.
package offline

import (
	"context"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"queend/internal/backup/fsck"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
	"queend/internal/disk/objstore"
)

// DamageJSON is a fsck.Damage as -json prints it.
type DamageJSON struct {
	File   string `json:"file,omitempty"`
	Offset *int64 `json:"offset,omitempty"`
	Text   string `json:"text"`
	Moot   bool   `json:"moot,omitempty"`
}

func newDamageJSON(d fsck.Damage) DamageJSON {
	p := DamageJSON{File: d.File, Text: d.Text, Moot: d.Moot}
	if d.Offset >= 0 {
		p.Offset = &d.Offset
	}
	return p
}

func VerifyCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "verify", "DIR", "check a data directory for damage",
		`Reads every file of a data directory and reports all damage. Changes nothing.
The directory may be that of a single node or of a cluster's member.
Exits with 3 if there is damage, and with 4 if the directory is in use.

With -cold it also reads all offloaded messages from the bucket of QUEEN_OBJECT_URL.
A lost object is damage, and a bucket that cannot be read gives exit code 1.`)
	var cold, asJSON bool
	cmd.BoolFlag(&cold, "cold", "also read the offloaded messages from the bucket")
	cmd.BoolFlag(&asJSON, "json", "print one JSON object per line")
	return cmd.Action(1, 1, func() int {
		var bucket objstore.Store
		if cold {
			var err error
			if bucket, err = config.OwnBucket(config.NewEnvironment(c.Environ)); err != nil {
				return cmd.UsageError(err)
			}
		}
		damages, moot := 0, 0
		objects, err := fsck.VerifyWith(context.Background(), cmd.Arg(0), bucket, func(d fsck.Damage) {
			if d.Moot {
				moot++
			} else {
				damages++
			}
			if asJSON {
				command.PrintJSON(c.Stdout, newDamageJSON(d))
			} else {
				PrintDamage(c.Stdout, d)
			}
		})
		if err != nil {
			return c.Fail("verify", err)
		}
		member, err := fsck.IsMember(cmd.Arg(0))
		if err != nil {
			return c.Fail("verify", err)
		}
		if asJSON {
			printObjects(c.Stderr, objects)
		} else {
			printObjects(c.Stdout, objects)
			printVerdict(c.Stdout, damages, moot, advice(member, objects.Lost > 0))
		}
		if damages > 0 {
			return exit.Damaged
		}
		return exit.OK
	})
}

// PrintDamage prints one line that says where the damage is and what it is.
func PrintDamage(w io.Writer, d fsck.Damage) {
	kind := "damage"
	if d.Moot {
		kind = "note"
	}
	d.File, d.Text = command.Escape(d.File), command.Escape(d.Text)
	switch {
	case d.File == "":
		fmt.Fprintf(w, "%s: %s\n", kind, d.Text)
	case d.Offset < 0:
		fmt.Fprintf(w, "%s: %s: %s\n", kind, d.File, d.Text)
	default:
		fmt.Fprintf(w, "%s: %s, byte %d: %s\n", kind, d.File, d.Offset, d.Text)
	}
}

func printObjects(w io.Writer, n fsck.Objects) {
	if n.Unread > 0 {
		fmt.Fprintf(w, "not read: %s with offloaded messages in the bucket; -cold reads them if the log is whole\n", command.Count(n.Unread, "object"))
	}
	if n.Read > 0 {
		fmt.Fprintf(w, "read: %s with offloaded messages in the bucket, %d lost\n", command.Count(n.Read, "object"), n.Lost)
	}
}

func printVerdict(w io.Writer, damages, moot int, advice string) {
	if moot > 0 {
		fmt.Fprintf(w, "%s: a start copes with that, and nothing shows a loss of answered writes\n", command.Count(moot, "note"))
	}
	if damages == 0 {
		fmt.Fprintln(w, "no damage")
		return
	}
	fmt.Fprintf(w, "%s; %s\n", command.Count(damages, "damaged place"), advice)
}

// advice says what to do about damage.
func advice(member, inBucket bool) string {
	text := "queend repair says what can be done"
	if member {
		text = "queend cluster replace replaces this member"
	}
	if inBucket {
		text = "put the lost objects back or purge their messages; for damage in the directory, " + text
	}
	return text
}
