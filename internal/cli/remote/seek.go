package remote

import (
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

func groupSeekCommand(c *command.Console) *cli.Command {
	r := New(c, "group seek", "GROUP QUEUE", "rewind a group, or move it forward",
		`Moves a group to another position in a queue, and ends its leases there:

  queend group seek billing orders -to 1h -only-back

Each partition continues with its first message that was pushed at or after that
time. Without -only-back, one in which the group lags further moves forward.`+command.TimeHelp+ConfirmHelp)
	var seek client.Seek
	var to string
	r.StringFlag(&to, "to", "move to this `TIME`, or to the beginning or the end")
	r.StringFlag(&seek.Partition, "partition", "move only in this partition, or with -to in this pool of jobs")
	r.BoolFlag(&seek.OnlyBack, "only-back", "pass over no message where the group lags behind the target")
	r.OffsetFlag(&seek.Offset, "move to this `OFFSET` of the partition")
	g := r.guard()
	return r.Action(2, 2, func() int {
		target, err := setTarget(&seek, to)
		if err = errors.Join(r.NotEmpty("partition"), err); err != nil {
			return r.UsageError(err)
		}
		// A seek would create a group that does not exist.
		if _, err := r.findSubscription(r.subscription()); err != nil {
			return r.Failed(err)
		}
		seek.Group, seek.Queue, seek.DryRun = r.Arg(0), r.Arg(1), true
		planned, err := Request(r, r.Seek, seek)
		if err != nil {
			return r.Failed(r.nameMissing(seek.Queue, seek.Partition, err))
		}
		isPool, err := r.namesPool(seek.Queue, seek.Partition)
		if err != nil {
			return r.Failed(err)
		}
		return g.run("move "+describeSeek(seek, isPool, target, planned), seekJSON(seek, planned), func() int {
			seek.DryRun = false
			done, err := Request(r, r.Seek, seek)
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(seekJSON(seek, done), "moved %s", describeSeek(seek, isPool, target, done))
		})
	})
}

// setTarget applies -to, and returns the target in words. A span is resolved only here,
// so the time that the user confirms is the one that is used.
func setTarget(seek *client.Seek, to string) (target string, err error) {
	switch {
	case (to == "") == (seek.Offset == nil):
		return "", errors.New("give either -to or -offset")
	case seek.Offset != nil && seek.Partition == "":
		return "", errors.New("-offset needs -partition, because each partition counts its own offsets")
	case seek.Offset != nil:
		return fmt.Sprintf("offset %d", *seek.Offset), nil
	case to == "beginning" || to == "end":
		seek.ToBeginning, seek.ToEnd = to == "beginning", to == "end"
		return "the " + to, nil
	}
	if seek.Time, err = command.ParseTime(to, time.Now()); err != nil {
		return "", fmt.Errorf("-to: %w, and is not beginning or end", err)
	}
	if seek.Time.After(time.Now()) {
		// A seek moves only past stored messages, so it does not make the group wait for that time.
		return fmt.Sprintf("the end (%s is in the future)", command.FormatTime(seek.Time)), nil
	}
	return command.FormatTime(seek.Time), nil
}

func describeSeek(seek client.Seek, isPool bool, target string, moved client.Moved) string {
	where := fmt.Sprintf("queue %q", seek.Queue)
	if seek.Partition != "" {
		where = describePartition(seek.Partition, isPool && seek.Offset == nil) + " of " + where
	}
	return fmt.Sprintf("group %q in %s to %s, repeating %s and passing over %d", seek.Group, where, target, command.Count(moved.Repeated, "message"), moved.Skipped)
}

func seekJSON(seek client.Seek, moved client.Moved) map[string]any {
	return map[string]any{
		"group": seek.Group, "queue": seek.Queue, "dryRun": seek.DryRun,
		"partitions": moved.PartitionsUpdated, "repeated": moved.Repeated, "skipped": moved.Skipped,
	}
}
