package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
)

func groupSeekCommand(c *console) *cli.Command {
	r := c.newRemote("group seek", "GROUP QUEUE", "rewind a group, or move it forward",
		`Moves a group to another position in a queue, and ends its leases there:

  queend group seek billing orders -to 1h

Each partition continues with its first message that was pushed at or after that
time, so a partition in which the group lags further behind moves forward.`+timeHelp+confirmHelp)
	var seek client.Seek
	var to string
	r.stringFlag(&to, "to", "move to this `TIME`, or to the beginning or the end")
	r.stringFlag(&seek.Partition, "partition", "move only in this partition")
	r.offsetFlag(&seek.Offset, "move to this `OFFSET` of the partition")
	g := r.guard()
	return r.action(2, 2, func() int {
		target, err := setTarget(&seek, to)
		if err = errors.Join(r.notEmpty("partition"), err); err != nil {
			return r.usageError(err)
		}
		// A seek would create a group that does not exist.
		if _, err := r.findSubscription(r.subscription()); err != nil {
			return r.failed(err)
		}
		seek.Group, seek.Queue, seek.DryRun = r.arg(0), r.arg(1), true
		planned, err := request(r, r.Seek, seek)
		if err != nil {
			return r.failed(r.nameMissing(seek.Queue, seek.Partition, err))
		}
		return g.run("move "+describeSeek(seek, target, planned), seekJSON(seek, planned), func() int {
			seek.DryRun = false
			done, err := request(r, r.Seek, seek)
			if err != nil {
				return r.failed(err)
			}
			return r.result(seekJSON(seek, done), "moved %s", describeSeek(seek, target, done))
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
	if seek.Time, err = parseTime(to, time.Now()); err != nil {
		return "", fmt.Errorf("-to: %w, and is not beginning or end", err)
	}
	if seek.Time.After(time.Now()) {
		// A seek moves only past stored messages, so it does not make the group wait for that time.
		return fmt.Sprintf("the end (%s is in the future)", formatTime(seek.Time)), nil
	}
	return formatTime(seek.Time), nil
}

func describeSeek(seek client.Seek, target string, moved client.Moved) string {
	where := fmt.Sprintf("queue %q", seek.Queue)
	if seek.Partition != "" {
		where = fmt.Sprintf("partition %q of %s", seek.Partition, where)
	}
	return fmt.Sprintf("group %q in %s to %s, repeating %s and passing over %d", seek.Group, where, target, count(moved.Repeated, "message"), moved.Skipped)
}

func seekJSON(seek client.Seek, moved client.Moved) map[string]any {
	return map[string]any{
		"group": seek.Group, "queue": seek.Queue, "dryRun": seek.DryRun,
		"partitions": moved.PartitionsUpdated, "repeated": moved.Repeated, "skipped": moved.Skipped,
	}
}
