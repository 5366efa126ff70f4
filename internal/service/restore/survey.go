package restore

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"queend"
	"queend/internal/base/objstore"
	"queend/internal/base/timeline"
)

// History is what a timeline offers.
type History struct {
	Timeline queend.ID
	Owner    timeline.Owner // zero if it is damaged
	Periods  []Period       // the oldest first; none before the first base is complete
	Damage   []error        // of the manifests that were left out
	Unused   bool           // it has no record yet, as after a restore whose directory has not been started
	Marked   bool           // another timeline has adopted its offloaded messages, or shares them (OS31)

	unclaimed bool
	bases     []timeline.Base // without their files
	logs      []timeline.LogEntry
}

// Period is a span in which every moment can be restored, unless an object is damaged.
type Period struct {
	From, To time.Time // of the first base, and of the last record
	Gap      bool      // the broker went on, but its next records are not in the bucket

	since queend.LSN
}

// Survey describes every timeline of a bucket, the oldest first. It reads the manifests, and a few headers.
func Survey(ctx context.Context, bucket objstore.Store) ([]History, error) {
	timelines, err := timeline.All(ctx, bucket) // not repeated, so that a wrong setting is named at once
	all := make([]History, len(timelines))
	for i := 0; i < len(all) && err == nil; i++ {
		all[i], err = survey(ctx, timeline.Timeline{Store: patient{bucket}, ID: timelines[i].ID})
	}
	// A folder without an owner and a base has only marks, or the copies of a restore that was interrupted.
	return slices.DeleteFunc(all, func(h History) bool { return h.unclaimed && len(h.bases)+len(h.Damage) == 0 }), err
}

func survey(ctx context.Context, t timeline.Timeline) (h History, err error) {
	h.Timeline = t.ID
	if h.Owner, err = t.Owner(ctx); err != nil && !errors.Is(err, timeline.ErrDamaged) {
		return h, err
	}
	h.unclaimed = errors.Is(err, timeline.ErrMissing)
	marks, err := t.Marks(ctx)
	if h.Marked = len(marks) > 0; err != nil {
		return h, err
	}
	if err := h.readBases(ctx, t); err != nil {
		return h, err
	}
	if len(h.bases) == 0 {
		h.Unused = len(h.Damage) == 0
		err = t.Logs(ctx, timeline.FirstKey, func(timeline.LogEntry) bool {
			h.Unused = false
			return false
		})
		return h, err
	}
	err = t.Logs(ctx, h.bases[0].Log, func(e timeline.LogEntry) bool {
		h.logs = append(h.logs, e)
		return true
	})
	if err != nil {
		return h, err
	}
	for _, b := range h.bases {
		if n := len(h.Periods); n == 0 || h.Periods[n-1].since != b.Since {
			h.Periods = append(h.Periods, Period{From: instant(b.Time), since: b.Since})
		}
		h.Periods[len(h.Periods)-1].To = instant(b.Time)
	}
	for i := 0; i < len(h.Periods) && err == nil; i++ {
		err = h.Periods[i].findEnd(ctx, t, slices.Clone(h.logs))
	}
	return h, err
}

func instant(wall int64) time.Time { return time.UnixMicro(wall).UTC() }

func (h *History) readBases(ctx context.Context, t timeline.Timeline) error {
	numbers, err := t.Bases(ctx)
	if err != nil {
		return err
	}
	bases, errs := make([]timeline.Base, len(numbers)), make([]error, len(numbers))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(downloads)
	for i, n := range numbers {
		group.Go(func() error {
			bases[i], errs[i] = t.ReadBase(ctx, n)
			if bases[i].Files = nil; errors.Is(errs[i], timeline.ErrDamaged) {
				return nil
			}
			return errs[i]
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i, err := range errs {
		if err != nil {
			h.Damage = append(h.Damage, err)
		} else {
			h.bases = append(h.bases, bases[i])
		}
	}
	return nil
}

// findEnd looks for the period's last log object by a binary search, which leaves out damaged ones.
func (p *Period) findEnd(ctx context.Context, t timeline.Timeline, logs []timeline.LogEntry) error {
	for len(logs) > 0 {
		middle := len(logs) / 2
		switch h, err := t.ReadHeader(ctx, logs[middle].Key); {
		case errors.Is(err, timeline.ErrDamaged):
			logs = slices.Delete(logs, middle, middle+1)
		case err != nil:
			return err
		case h.Since > p.since:
			logs, p.Gap = logs[:middle], true
		default:
			if logs = logs[middle+1:]; h.Since == p.since && instant(h.LastTime).After(p.To) {
				p.To = instant(h.LastTime)
			}
		}
	}
	return nil
}
