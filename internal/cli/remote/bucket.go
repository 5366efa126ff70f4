package remote

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var errNoBucket = errors.New("this broker has no continuous backup; QUEEN_OBJECT_URL turns it on")

func BucketStatusCommand(c *command.Console) *cli.Command {
	r := New(c, "bucket status", "", "show how far the continuous backup reaches",
		`Shows the moment up to which the bucket can restore a running broker, the newest
base, the last gap, what is offloaded, and why uploads fail if they do. Exits
with 1 if the backup reaches no moment, if work on the bucket fails or has
stopped, or if an object is lost, and with 6 if the broker has no bucket.`)
	return r.Action(0, 0, func() int {
		s, err := r.checkedBucketStatus()
		switch {
		case err != nil:
			return r.Failed(err)
		case !s.Enabled:
			r.Note("%v", errNoBucket)
			r.explainOffload(&s.Offload)
			return exit.Empty
		case r.JSON:
			r.PrintJSON(s)
		default:
			r.printBucket(&s)
		}
		if s.Reaches == 0 || s.Error != "" || s.Offload.Error != "" || s.Offload.LostObjects > 0 {
			return exit.Failure
		}
		return exit.OK
	})
}

// checkedBucketStatus waits briefly for the first check of a broker that has just started, because until then its
// backup reaches no moment.
func (r *Remote) checkedBucketStatus() (client.BucketStatus, error) {
	const patience, pause = 3 * time.Second, 100 * time.Millisecond
	for began := time.Now(); ; time.Sleep(pause) {
		s, err := Read(r, r.BucketStatus)
		if err != nil || !s.Checking || s.Error != "" || time.Since(began) >= patience {
			return s, err
		}
	}
}

func (r *Remote) printBucket(s *client.BucketStatus) {
	state := command.Green.Cell("working")
	if s.Forked {
		state = command.Red.Cell("stopped by a fork")
	} else if s.Error != "" && !s.Finding {
		state = command.Red.Cell("failing")
	}
	t := r.NewTable(nil)
	t.Row("bucket", s.URL)
	t.Row("uploads", state)
	t.Row("timeline", command.OrDash(s.Timeline))
	switch {
	case s.Finding:
		t.Row("reaches", command.Red.Cell("in doubt: the check has found a problem"))
	case s.Reaches != 0 || s.Error != "" || s.Forked:
		t.Row("reaches", cmp.Or(s.Reaches.String(), "unknown"))
	case s.Checking:
		t.Row("reaches", "checking the bucket")
	default:
		t.Row("reaches", command.Yellow.Cell("waiting for a base"))
	}
	t.Row("lag", command.FormatAge(float64(s.LagSeconds)))
	if s.BaseAt != 0 {
		t.Row("newest base", s.BaseAt.String()+", "+command.FormatBytes(s.BaseBytes))
	}
	if s.GapAt != 0 {
		t.Row("last gap", command.Yellow.Cell(s.GapAt))
	}
	if o := s.Offload; !reflect.ValueOf(o).IsZero() {
		t.Row("offloaded", command.FormatBytes(o.ColdBytes))
		t.Row("objects", fmt.Sprintf("%d (%s)", o.Objects, command.FormatBytes(o.ObjectBytes)))
		t.Row("due", command.FormatBytes(o.EligibleBytes))
		t.Row("lost objects", command.Highlight(command.Red, int64(o.LostObjects)))
	}
	t.Flush()
	if s.Error != "" {
		r.Explain("%s", s.Error)
	}
	r.explainOffload(&s.Offload)
}

// explainOffload says what an operator must know or do about the objects.
func (r *Remote) explainOffload(o *client.OffloadStatus) {
	if o.Error != "" {
		r.Explain("offloading: %s", o.Error)
	}
	for _, lost := range o.Lost {
		r.Explain("%s", lost)
	}
	if o.Files > 0 {
		r.Explain("objects from a backup file that are still in the data directory, until a bucket has them: %d", o.Files)
	}
	for _, timeline := range o.Adopted {
		r.Explain("the adopted folder %s/ holds or protects offloaded messages of this broker; keep it", timeline)
	}
	for _, key := range o.Marks {
		r.Explain("another broker uses objects of this one; once it is gone for good, delete only the mark %s, and this note goes within an hour", key)
	}
	if o.KeptBytes > 0 {
		r.Explain("%s of objects are kept only for other brokers", command.FormatBytes(o.KeptBytes))
	}
}

func BucketNewTimelineCommand(c *command.Console) *cli.Command {
	r := New(c, "bucket new-timeline", "", "resume uploads after a fork, on a new timeline",
		`A broker stops its uploads when it finds that a copy of its data directory has
written to its timeline. This command leaves that timeline to the copy, and begins
a new one with a full base. If the copy should not run, stop it too. With
QUEEN_OBJECT_RESTORE, the new timeline also succeeds all others in the bucket.`+ConfirmHelp)
	g := r.guard()
	return r.Action(0, 0, func() int {
		old, err := Read(r, r.BucketStatus)
		switch {
		case err != nil:
			return r.Failed(err)
		case !old.Enabled:
			return r.Failed(errNoBucket)
		case !old.Forked && old.Error == "": // a fork between timelines is only an error
			return r.Failed(errors.New("this broker has found no fork, so it keeps its timeline"))
		}
		plan := fmt.Sprintf("leave timeline %s in %s, and upload all data to a new one", old.Timeline, old.URL)
		return g.run(plan, old, func() int {
			s, err := Read(r, r.NewTimeline)
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(s, "began timeline %s; it can be restored once its first base is complete", s.Timeline)
		})
	})
}
