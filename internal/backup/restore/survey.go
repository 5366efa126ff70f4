package restore

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
)

// History is what a timeline offers.
type History struct {
	Timeline queend.ID
	Owner    timeline.Owner // zero if it is damaged
	Periods  []Period       // the oldest first; none before the first base is complete
	Damage   []error        // of the manifests that were left out, and of whatever else cannot be read
	Unused   bool           // it has no record yet, as after a restore whose directory has not been started
	Marked   bool           // another timeline has adopted its offloaded messages, or shares them (OS31)
	Adopted  bool           // it is marked, and the folder still has such objects, or the marks of several brokers

	unclaimed bool
	unlisted  bool            // it could not be listed, so it may have any records
	bases     []timeline.Base // without their files
	logs      []timeline.LogEntry
	end       timeline.Header // of the last log object; zero if that cannot be read

	all    []*History // of the survey, with this one
	parent *History   // whose log leads to the beginning of this one's, or nil
}

// lastKey returns that of the last log object, or 0.
func (h *History) lastKey() queend.LSN {
	if len(h.logs) == 0 {
		return 0
	}
	return h.logs[len(h.logs)-1].Key
}

// unreadable returns the first error about an object that may be sound, such as one of a later version.
func (h *History) unreadable() error {
	for _, err := range h.Damage {
		if !errors.Is(err, timeline.ErrDamaged) {
			return err
		}
	}
	return nil
}

// isUnreadable reports whether an error concerns only its object, so that a survey can go on without that.
func isUnreadable(err error) bool {
	return errors.Is(err, timeline.ErrDamaged) || errors.Is(err, datadir.ErrFormat) || objstore.IsDenied(err)
}

// Period is a span in which every moment can be restored, unless an object is damaged.
type Period struct {
	From, To time.Time // of the first base or the origin, and of the last record
	Gap      bool      // the broker went on, but its next records are not in the bucket

	since queend.LSN
}

// endsBefore reports whether a gap lies between the period and a moment, which is zero for the newest.
func (p *Period) endsBefore(to time.Time) bool {
	if to.IsZero() {
		return p.Gap
	}
	return p.Gap && to.After(p.To)
}

// surveys is how many timelines are surveyed at once.
const surveys = 4

// Survey describes every timeline of a bucket, the oldest first. It reads the manifests, and a few headers. An object
// that cannot be read matters only to a restore of its own timeline.
func Survey(ctx context.Context, bucket objstore.Store) ([]History, error) {
	return SurveyFor(ctx, bucket, queend.ID{})
}

// SurveyFor is Survey for the restore of one timeline, unless that is zero. The others may then fail in any way, and
// such a failure is only noted as their damage.
func SurveyFor(ctx context.Context, bucket objstore.Store, wanted queend.ID) ([]History, error) {
	timelines, err := timeline.All(ctx, bucket) // not repeated, so that a wrong setting is named at once
	if err != nil {
		return nil, bucketError{err}
	}
	all := historiesOf(timelines)
	if err := forEach(ctx, patient{bucket}, all, neededFor(wanted, (*History).read)); err != nil {
		return nil, err
	}
	// A folder without an owner and a record has only marks, or the copies of a restore that was interrupted.
	all = slices.DeleteFunc(all, func(h History) bool { return h.unclaimed && h.Unused })
	link(all)
	return all, forEach(ctx, patient{bucket}, all, neededFor(wanted, (*History).findPeriods))
}

func historiesOf(timelines []timeline.Timeline) []History {
	all := make([]History, len(timelines))
	for i, t := range timelines {
		all[i].Timeline = t.ID
	}
	return all
}

type surveyStep func(*History, context.Context, timeline.Timeline) error

// neededFor returns a step that may fail for other timelines than the wanted one, if there is one.
func neededFor(wanted queend.ID, step surveyStep) surveyStep {
	return func(h *History, ctx context.Context, t timeline.Timeline) error {
		err := step(h, ctx, t)
		if err == nil || wanted.IsZero() || wanted == h.Timeline || ctx.Err() != nil {
			return err
		}
		h.Damage, h.unlisted = append(h.Damage, err), true
		return nil
	}
}

func forEach(ctx context.Context, bucket objstore.Store, all []History, step surveyStep) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(surveys)
	for i := range all {
		group.Go(func() error { return step(&all[i], ctx, timeline.Timeline{Store: bucket, ID: all[i].Timeline}) })
	}
	return group.Wait()
}

// read finds all but the periods.
func (h *History) read(ctx context.Context, t timeline.Timeline) (err error) {
	h.Owner, err = t.Owner(ctx)
	h.unclaimed = errors.Is(err, timeline.ErrMissing)
	if err := h.passOver(err); err != nil {
		return err
	}
	numbers, err := h.list(ctx, t)
	if err != nil {
		h.unlisted = true
		return h.passOver(err)
	}
	h.Unused = len(numbers)+len(h.logs) == 0
	if err := h.readBases(ctx, t, numbers); err != nil || len(h.logs) == 0 {
		return err
	}
	if len(numbers) == 0 && h.logs[0].Key == timeline.FirstKey {
		if err := h.passOver(h.findEmptyBase(ctx, t)); err != nil {
			return err
		}
	}
	end, err := t.ReadHeader(ctx, h.lastKey())
	if err == nil {
		h.end = end
	}
	return h.passOver(err)
}

// emptyBase is the number of the state before a broker's first record, which has no manifest and no files.
const emptyBase = 0

// findEmptyBase adds that base if the log begins with that record.
func (h *History) findEmptyBase(ctx context.Context, t timeline.Timeline) error {
	first, err := t.ReadHeader(ctx, timeline.FirstKey)
	if err == nil && first.First == 1 {
		h.bases = []timeline.Base{{Number: emptyBase, Time: first.FirstTime, Since: 1, Log: timeline.FirstKey}}
	}
	return err
}

// passOver returns an error unless it concerns only its object. It notes one that is not damage, which a restore
// finds by itself if it matters.
func (h *History) passOver(err error) error {
	if !isUnreadable(err) {
		return err
	}
	if !errors.Is(err, timeline.ErrDamaged) {
		h.Damage = append(h.Damage, err)
	}
	return nil
}

// list finds the marks and the log objects, and returns the numbers of the bases. Those come first, so that the log
// of each is in the listing even if its broker runs.
func (h *History) list(ctx context.Context, t timeline.Timeline) ([]uint64, error) {
	marks, err := t.Marks(ctx)
	if err != nil {
		return nil, err
	}
	h.Marked, h.Adopted = len(marks) > 0, len(marks) > 1
	if len(marks) == 1 {
		if h.Adopted, err = t.HasObjects(ctx); err != nil {
			return nil, err
		}
	}
	numbers, err := t.Bases(ctx)
	if err != nil {
		return nil, err
	}
	return numbers, t.Logs(ctx, timeline.FirstKey, func(e timeline.LogEntry) bool {
		h.logs = append(h.logs, e)
		return true
	})
}

func (h *History) findPeriods(ctx context.Context, t timeline.Timeline) error {
	if o := &h.Owner.Origin; h.parent != nil && len(h.parent.routes(instant(o.Time))) > 0 {
		h.Periods = []Period{{From: instant(o.Time), To: instant(o.Time), since: o.LSN + 1}}
	}
	for _, b := range h.bases {
		if n := len(h.Periods); n == 0 || h.Periods[n-1].since != b.Since {
			h.Periods = append(h.Periods, Period{From: instant(b.Time), since: b.Since})
		}
		h.Periods[len(h.Periods)-1].To = instant(b.Time)
	}
	for i := range h.Periods {
		if err := h.Periods[i].findEnd(ctx, t, slices.Clone(h.logs)); err != nil {
			return err
		}
	}
	return nil
}

func instant(wall int64) time.Time { return time.UnixMicro(wall).UTC() }

func (h *History) readBases(ctx context.Context, t timeline.Timeline, numbers []uint64) error {
	bases, errs := make([]timeline.Base, len(numbers)), make([]error, len(numbers))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(downloads)
	for i, n := range numbers {
		group.Go(func() error {
			bases[i], errs[i] = t.ReadBase(ctx, n)
			bases[i].Files = nil
			if isUnreadable(errs[i]) {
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

// maxUnreadable bounds the requests for a log that is archived as a whole.
const maxUnreadable = 32

// findEnd looks for the period's last log object by a binary search, which leaves out those that cannot be read.
func (p *Period) findEnd(ctx context.Context, t timeline.Timeline, logs []timeline.LogEntry) error {
	for unreadable := 0; len(logs) > 0; {
		middle := len(logs) / 2
		switch h, err := t.ReadHeader(ctx, logs[middle].Key); {
		case isUnreadable(err) && unreadable == maxUnreadable:
			p.Gap = false // the period may go on beyond To, which only a restore can tell
			return nil
		case isUnreadable(err):
			logs = slices.Delete(logs, middle, middle+1)
			unreadable++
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
