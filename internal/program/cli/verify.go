package cli

import (
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"queend/broker"
	"queend/internal/program/exit"
)

// damageJSON is a broker.Damage as -json prints it.
type damageJSON struct {
	File   string `json:"file,omitempty"`
	Offset *int64 `json:"offset,omitempty"`
	Text   string `json:"text"`
	Moot   bool   `json:"moot,omitempty"`
}

func newDamageJSON(d broker.Damage) damageJSON {
	p := damageJSON{File: d.File, Text: d.Text, Moot: d.Moot}
	if d.Offset >= 0 {
		p.Offset = &d.Offset
	}
	return p
}

func verifyCommand(c *console) *cli.Command {
	cmd := c.newCommand("verify", "DIR", "check a data directory for damage",
		`Reads every file of a data directory and reports all damage. Changes nothing.
The directory may be that of a single node or of a cluster's member.
Exits with 3 if there is damage, and with 4 if the directory is in use.`)
	var asJSON bool
	cmd.boolFlag(&asJSON, "json", "print one JSON object per line")
	return cmd.action(1, 1, func() int {
		damages, moot := 0, 0
		err := broker.Verify(cmd.arg(0), func(d broker.Damage) {
			if d.Moot {
				moot++
			} else {
				damages++
			}
			if asJSON {
				printJSON(c.stdout, newDamageJSON(d))
			} else {
				printDamage(c.stdout, d)
			}
		})
		if err != nil {
			return c.fail("verify", err)
		}
		if !asJSON {
			printVerdict(c.stdout, damages, moot)
		}
		if damages > 0 {
			return exit.Damaged
		}
		return exit.OK
	})
}

func printDamage(w io.Writer, d broker.Damage) {
	kind := "damage"
	if d.Moot {
		kind = "note"
	}
	d.File, d.Text = escape(d.File), escape(d.Text)
	switch {
	case d.File == "":
		fmt.Fprintf(w, "%s: %s\n", kind, d.Text)
	case d.Offset < 0:
		fmt.Fprintf(w, "%s: %s: %s\n", kind, d.File, d.Text)
	default:
		fmt.Fprintf(w, "%s: %s, byte %d: %s\n", kind, d.File, d.Offset, d.Text)
	}
}

func printVerdict(w io.Writer, damages, moot int) {
	if moot > 0 {
		fmt.Fprintf(w, "%d notes: a start copes with these, nothing that was answered is lost\n", moot)
	}
	if damages == 0 {
		fmt.Fprintln(w, "no damage")
		return
	}
	fmt.Fprintf(w, "%d damaged places; queend repair says what can be done\n", damages)
}
