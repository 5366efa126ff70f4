package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/internal/backup/fsck"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
)

func KeyCheckCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "key check", "DIR", "show which encryption keys a data directory needs",
		`Decrypts everything that the data directory of a stopped broker retains, including
its offloaded messages, and says for each key of QUEEN_ENCRYPTION_KEY whether it
is still needed. Run it with the broker's variables. Changes nothing, prints no key
and reads no backup. Exits with 1 if something cannot be read or decrypted.`)
	var asJSON bool
	cmd.BoolFlag(&asJSON, "json", "print JSON")
	return cmd.Action(1, 1, func() int {
		settings, err := config.Load(c.Environ, cmd.Arg(0))
		if err != nil {
			return cmd.UsageError(err)
		}
		if settings.Broker.EncryptionKey == nil {
			return cmd.UsageError(errors.New("neither QUEEN_ENCRYPTION_KEY nor QUEEN_ENCRYPTION_KEY_FILE has a key"))
		}
		if err := checkDistinct(settings.Broker.EncryptionKey, settings.Broker.OldEncryptionKeys); err != nil {
			return cmd.UsageError(err)
		}
		r, err := fsck.CheckKeys(context.Background(), &settings.Broker)
		if err != nil {
			return c.Fail("key", err)
		}
		noKey := fsck.Tally{
			Count: r.Missing.Count + r.Doubtful.Count, First: cmp.Or(r.Missing.First, r.Doubtful.First),
		}
		if asJSON {
			command.PrintJSON(c.Stdout, map[string]any{"keys": r.ByKey, "undecryptable": noKey, "unread": r.Unread})
		} else {
			printKeys(c, &r, noKey)
		}
		if noKey.Count+r.Unread.Count > 0 {
			return exit.Failure
		}
		return exit.OK
	})
}

// checkDistinct refuses a key that is listed twice, because its second entry would seem not to be needed.
func checkDistinct(current []byte, old [][]byte) error {
	places := map[string]int{}
	for i, key := range append([][]byte{current}, old...) {
		if first := places[string(key)]; first > 0 {
			return fmt.Errorf("key %d is the same as key %d; list each key once", i+1, first)
		}
		places[string(key)] = i + 1
	}
	return nil
}

func printKeys(c *command.Console, r *fsck.KeyReport, noKey fsck.Tally) {
	values := func(t fsck.Tally) string {
		return command.Count(int(t.Count), "value") + ", the first in " + command.Escape(t.First)
	}
	for i, needs := range r.ByKey {
		switch {
		case needs.Count > 0:
			c.Printf("key %d: needed for %s\n", i+1, values(needs))
		case i == 0:
			c.Printf("key 1: needed for new data\n")
		case r.Unread.Count > 0:
			c.Printf("key %d: may be needed for what was not read\n", i+1)
		default:
			c.Printf("key %d: not needed\n", i+1)
		}
	}
	if noKey.Count > 0 {
		c.Printf("no key decrypts %s\n", values(noKey))
	}
	if r.Unread.Count > 0 {
		c.Printf("not read: %s; the first: %s\n",
			command.Count(int(r.Unread.Count), "file"), command.Escape(r.Unread.First))
	}
	c.Printf("not read: backups, which need the keys of their time\n")
}
