package command

import (
	"context"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/internal/state"
)

// CompletionRequest is the last word of the command line when a completion script
// calls queend. The library then prints candidates instead of running the command.
const CompletionRequest = "--generate-shell-completion"

// Complete returns a function that prints the completion candidates of a command:
// its flags, or else its subcommands and the given words. The library's default
// offers only --flag, which does not match a word that starts with one dash.
func Complete(c *Console, words ...string) cli.ShellCompleteFunc {
	return func(_ context.Context, cmd *cli.Command) {
		typed := c.Words[max(len(c.Words)-2, 0)]
		if len(c.Words) > 1 && strings.HasPrefix(typed, "-") {
			dashes := typed[:len(typed)-len(strings.TrimLeft(typed, "-"))]
			if _, takesValue := LookupFlag(cmd, typed[len(dashes):]); takesValue {
				// Without candidates the shell completes a file name; -to must not become -token.
				for _, value := range flagValues(cmd, typed[len(dashes):]) {
					c.Printf("%s\n", value)
				}
				return
			}
			for _, f := range cmd.VisibleFlags() {
				if name := dashes + f.Names()[0]; strings.HasPrefix(name, typed) && name != typed {
					c.Printf("%s\n", name)
				}
			}
		} else if !cmd.Args().Present() {
			PrintCommands(c, cmd)
			for _, word := range words {
				c.Printf("%s\n", word)
			}
		}
	}
}

// AuditActions completes the flag -action. A test compares it with the routes.
var AuditActions = []string{
	"backup", "bucket.timeline", "cluster.add", "cluster.promote", "cluster.remove", "cluster.transfer",
	"cluster.upgrade", "cluster.voters", "dlq.delete", "dlq.replay", "ephemeral.configure", "ephemeral.delete",
	"ephemeral.reset", "flow.delete", "flow.override", "flow.pause", "flow.resume", "flow.set", "group.delete",
	"group.pause", "group.resume", "group.seek", "group.skip", "group.subscription", "job.cancel", "job.retry",
	"kv.delete", "kv.incr", "kv.put",
	"lock.acquire", "lock.release", "lock.renew", "maintenance.ephemeral", "maintenance.pop", "maintenance.push",
	"maintenance.release", "maintenance.switches", "queue.configure", "queue.delete", "queue.erase", "queue.import",
	"queue.purge", "queue.restore", "spool.clear", "timer.cancel", "timer.fire", "timer.purge", "timer.schedule",
}

// flagValues returns the values of a flag, or some examples if it takes a time.
func flagValues(cmd *cli.Command, flag string) []string {
	switch {
	case flag == "role":
		return []string{"read-only", "write-only", "read-write", "admin"}
	case flag == "action":
		return AuditActions
	case flag == "reset":
		return OptionHelp.Names()
	case flag == "to" && cmd.Name == "seek":
		return []string{"beginning", "end", "1h", "1d"}
	case flag == "to" || flag == "from":
		return []string{"1h", "1d"}
	}
	return nil
}

// PrintCommands prints the subcommands of cmd as completion candidates.
func PrintCommands(c *Console, cmd *cli.Command) {
	for _, sub := range cmd.VisibleCommands() {
		c.Printf("%s:%s\n", sub.Name, sub.Usage)
	}
}

// OptionHelp lists the options that have an effect.
var OptionHelp = func() (list Columns) {
	for _, o := range state.OptionsIn(state.Sections...) {
		help := o.Help
		if o.Unit == state.UnitSeconds || o.Unit == state.UnitMilliseconds {
			help = "In " + o.Unit + ". " + help
		}
		list = append(list, Columns{{o.Name, help}}...)
	}
	return list
}()
