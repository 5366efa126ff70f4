package remote

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/cli/console"
	"queend/internal/program/exit"
)

var errNoBucket = errors.New("this broker has no continuous backup; QUEEN_OBJECT_URL turns it on")

func BucketStatusCommand(c *console.Console) *cli.Command {
	r := New(c, "bucket status", "", "show how far the continuous backup reaches",
		`Shows the moment up to which the bucket can restore a running broker, the newest
base, the last gap, and why uploads fail if they do. Exits with 1 if they fail or
have stopped, and with 6 if the broker has no bucket.`)
	return r.Action(0, 0, func() int {
		s, err := Read(r, r.BucketStatus)
		switch {
		case err != nil:
			return r.Failed(err)
		case !s.Enabled:
			r.Note("%v", errNoBucket)
			return exit.Empty
		case r.JSON:
			r.PrintJSON(s)
		default:
			r.printBucket(&s)
		}
		if s.Forked || s.Error != "" {
			return exit.Failure
		}
		return exit.OK
	})
}

func (r *Remote) printBucket(s *client.BucketStatus) {
	state := console.Green.Cell("working")
	if s.Forked {
		state = console.Red.Cell("stopped by a fork")
	} else if s.Error != "" {
		state = console.Red.Cell("failing")
	}
	t := r.NewTable(nil)
	t.Row("bucket", s.URL)
	t.Row("uploads", state)
	t.Row("timeline", console.OrDash(s.Timeline))
	if s.Reaches == "" && s.Error == "" && !s.Forked {
		t.Row("reaches", console.Yellow.Cell("waiting for a base"))
	} else {
		t.Row("reaches", cmp.Or(s.Reaches, "unknown"))
	}
	t.Row("lag", console.FormatAge(s.LagSeconds))
	if s.BaseAt != "" {
		t.Row("newest base", s.BaseAt+", "+console.FormatBytes(s.BaseBytes))
	}
	if s.GapAt != "" {
		t.Row("last gap", console.Yellow.Cell(s.GapAt))
	}
	t.Flush()
	if s.Error != "" {
		r.Explain("%s", s.Error)
	}
}

func BucketNewTimelineCommand(c *console.Console) *cli.Command {
	r := New(c, "bucket new-timeline", "", "resume uploads after a fork, on a new timeline",
		`A broker stops its uploads when it finds that a copy of its data directory has
written to its timeline. This command leaves that timeline to the copy, and begins
a new one with a full base. If the copy should not run, stop it too.`+ConfirmHelp)
	g := r.guard()
	return r.Action(0, 0, func() int {
		old, err := Read(r, r.BucketStatus)
		switch {
		case err != nil:
			return r.Failed(err)
		case !old.Enabled:
			return r.Failed(errNoBucket)
		case !old.Forked:
			return r.Failed(errors.New("this broker has found no fork, so it keeps its timeline"))
		}
		plan := fmt.Sprintf("leave timeline %s in %s to the other broker, and upload all data to a new one", old.Timeline, old.URL)
		return g.run(plan, old, func() int {
			s, err := Read(r, r.NewTimeline)
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(s, "began timeline %s; it can be restored once its first base is complete", s.Timeline)
		})
	})
}
