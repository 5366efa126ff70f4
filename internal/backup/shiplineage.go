package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
)

// A broker that begins a timeline leaves its offloaded messages where they are. It adopts the objects of the old
// timeline, and says so with a mark there. The old broker may still run, or another may adopt the same objects. So each
// looks for marks that are not its own, and deletes no object that one of those covers (OS31).

// Lineage says where the objects of a broker are.
type Lineage struct {
	Timeline  queend.ID // its own; zero if none has begun
	Owner     queend.ID
	Forked    bool
	Ancestors []Ancestor // the oldest first

	highest queend.FileID // of its objects
}

// Ancestor is an earlier timeline whose objects a broker has adopted.
type Ancestor struct {
	Timeline queend.ID     `json:"timeline"`
	Heir     queend.ID     `json:"heir"`    // the timeline that has followed it
	Through  queend.FileID `json:"through"` // the number of the last object at that time
}

// ReadLineage leaves out the ancestors of which no object is left. The caller holds the lock.
func ReadLineage(s *state.State) (Lineage, error) {
	r, rowErr := getRow[row](s, state.TimelineRow)
	ancestors, err := getRow[[]Ancestor](s, state.AncestorsRow)
	lowest, highest := s.Objects.Span()
	ancestors = slices.DeleteFunc(ancestors, func(a Ancestor) bool { return lowest == 0 || a.Through < lowest })
	return Lineage{Timeline: r.Timeline, Owner: r.Owner, Forked: r.Forked, Ancestors: ancestors, highest: highest}, errors.Join(rowErr, err)
}

// Includes reports whether a timeline is the broker's own, or an ancestor.
func (l *Lineage) Includes(id queend.ID) bool {
	return id == l.Timeline || slices.ContainsFunc(l.Ancestors, func(a Ancestor) bool { return a.Timeline == id })
}

// NewTimeline describes a timeline that begins.
type NewTimeline struct {
	ID, Owner queend.ID
	Since     queend.LSN // the first record that is shipped to it
	Origin    timeline.Origin
	Adopts    bool // the objects of the present timeline; otherwise the broker has copies of those that it needs
}

// AddTimeline adds the events with which a timeline begins to a record.
func AddTimeline(s *state.State, rec *state.Record, t NewTimeline) error {
	old, err := ReadLineage(s)
	if err != nil {
		return err
	}
	if t.Adopts && old.highest != 0 {
		err = setRow(s, rec, state.AncestorsRow, append(old.Ancestors, Ancestor{old.Timeline, t.ID, old.highest}))
	} else if _, found := s.Rows.Get(state.AncestorsRow); found {
		rec.Add(&state.RowGone{Key: state.AncestorsRow})
	}
	r := row{Timeline: t.ID, Owner: t.Owner, Began: rec.Timestamp, Since: t.Since, Origin: t.Origin}
	return errors.Join(err, setRow(s, rec, state.TimelineRow, r))
}

// Sharing tells which objects other brokers use.
type Sharing struct {
	Through queend.FileID // those up to this number; 0 if there are none
	Marks   []string      // the keys of the marks that say so
}

// Mark leaves the marks of the broker in the bucket, and returns what those of others say.
func (l *Lineage) Mark(ctx context.Context, bucket objstore.Store) (shared Sharing, err error) {
	note := func(t timeline.Timeline, others []timeline.Mark) {
		for _, m := range others {
			shared = Sharing{max(shared.Through, m.Through), append(shared.Marks, t.MarkKey(m))}
		}
	}
	for _, a := range l.Ancestors {
		t, own := timeline.Timeline{Store: bucket, ID: a.Timeline}, timeline.Mark{Through: a.Through, User: a.Heir}
		marks, err := t.Marks(ctx)
		if err == nil && !slices.Contains(marks, own) {
			err = t.PutMark(ctx, own)
		}
		if err != nil {
			return shared, err
		}
		note(t, slices.DeleteFunc(marks, func(m timeline.Mark) bool { return m == own }))
	}
	t := timeline.Timeline{Store: bucket, ID: l.Timeline}
	marks, err := t.Marks(ctx)
	if err != nil {
		return shared, err
	}
	note(t, marks)
	// Nobody expects a mark in the name of the timeline itself. With one, a broker tells an heir that it still runs, and
	// the loser of a fork tells the winner.
	need := timeline.Mark{Through: lastThrough(marks), User: l.Timeline}
	if l.Forked {
		need.Through = max(need.Through, l.highest)
	}
	if need.Through != 0 && !slices.Contains(marks, need) {
		err = t.PutMark(ctx, need)
		note(t, []timeline.Mark{need}) // as the next look will
	}
	return shared, err
}

// lastThrough returns the highest number that one of the marks covers. They are listed in that order.
func lastThrough(marks []timeline.Mark) queend.FileID {
	if len(marks) == 0 {
		return 0
	}
	return marks[len(marks)-1].Through
}

// ErrWrongBucket is wrapped by the errors for a broker that is not given the bucket with its offloaded messages or its
// backup (OS32).
var ErrWrongBucket = errors.New("this data directory needs its bucket")

var errOffloaded = fmt.Errorf("%w: messages are offloaded", ErrWrongBucket)

// ErrNotBegun is the result of CheckBucket while the bucket answers, and the timeline need not be there yet.
var ErrNotBegun = errors.New("the timeline has not begun in the bucket")

// CheckBucket returns nil if the bucket can be read, and has the objects of this broker if there are any.
func (svc *Shipper) CheckBucket(ctx context.Context) (err error) {
	var r row
	t, offloaded := timeline.Timeline{Store: svc.engine.Bucket}, false
	svc.engine.LockedFor(engine.TaskOf(ctx), func() {
		r, err = svc.readRow()
		t.ID = r.Timeline
		if o := svc.store.Objects.AnyInBucket(); o != nil {
			t.ID, offloaded = o.Timeline, true
		}
	})
	switch {
	case err != nil:
		return err
	case !svc.enabled() && offloaded:
		return fmt.Errorf("%w, but QUEEN_OBJECT_URL is not set", errOffloaded)
	case !svc.enabled():
		return errors.New("QUEEN_OBJECT_URL is not set")
	}
	shipped := svc.engine.Shipped() // the OWNER comes before the log, so this must be read before that
	owner, err := ownerOf(ctx, t)
	if errors.Is(err, timeline.ErrMissing) && t.ID != r.Timeline { // its own timeline is claimed only in the right bucket
		t.ID = r.Timeline
		owner, err = ownerOf(ctx, t)
	}
	switch {
	case errors.Is(err, timeline.ErrMissing) && offloaded:
		return fmt.Errorf("%w, but %s is not that bucket: it has no timeline %s",
			errOffloaded, svc.engine.Config.Objects.URL, t.ID)
	case errors.Is(err, timeline.ErrMissing) && (t.ID.IsZero() || shipped < r.Since || shipped == engine.NothingToShip):
		return ErrNotBegun
	case errors.Is(err, timeline.ErrMissing):
		return fmt.Errorf("%s has no timeline %s", svc.engine.Config.Objects.URL, t.ID)
	case errors.Is(err, timeline.ErrDamaged): // the objects may be sound
		return nil
	case err == nil && offloaded && t.ID == r.Timeline && owner.ID != r.Owner:
		return fmt.Errorf("%w, but the timeline %s in %s belongs to another broker",
			errOffloaded, t.ID, svc.engine.Config.Objects.URL)
	}
	return err
}

// ownerOf reports the owner of a timeline as missing only if its data is missing too, and otherwise as damaged.
func ownerOf(ctx context.Context, t timeline.Timeline) (timeline.Owner, error) {
	owner, err := t.Owner(ctx)
	if !errors.Is(err, timeline.ErrMissing) {
		return owner, err
	}
	hasData, listErr := t.HasData(ctx)
	if hasData {
		err = timeline.ErrDamaged
	}
	return owner, cmp.Or(listErr, err)
}

// startWait is how long a start waits for the bucket.
const startWait = 3 * time.Second

// CheckStart refuses to start with the wrong bucket, but not with one that does not answer. A member only needs to have
// a bucket, because it also starts anew whenever it loses the lead. It checks the rest in the background.
func (svc *Shipper) CheckStart() error {
	if svc.engine.Replica != nil && svc.enabled() {
		return nil
	}
	ctx, cancel := context.WithTimeout(svc.engine.Tasks.Context, startWait)
	defer cancel()
	if err := svc.checkOffloaded(ctx); errors.Is(err, ErrWrongBucket) {
		return err
	}
	return svc.checkSetting()
}

// checkSetting fails if a broker that has a timeline of its own has no bucket, unless that is on purpose. A restored
// copy still has the timeline of its source.
func (svc *Shipper) checkSetting() (err error) {
	if !svc.lacksSetting() {
		return nil
	}
	var r row
	svc.engine.Locked(func() { r, err = svc.readRow() })
	if err != nil || r.Timeline.IsZero() {
		return err
	}
	if own, err := svc.store.IsOwner(r.Owner); err != nil || !own {
		return err
	}
	return fmt.Errorf("%w: it has a continuous backup, but QUEEN_OBJECT_URL is not set; "+
		"set it again, or set QUEEN_OBJECT_URL=off to go on without a backup", ErrWrongBucket)
}

// checkOffloaded is CheckBucket if the broker has objects in a bucket.
func (svc *Shipper) checkOffloaded(ctx context.Context) error {
	offloaded := false
	svc.engine.LockedFor(engine.TaskOf(ctx), func() { offloaded = svc.store.Objects.AnyInBucket() != nil })
	if !offloaded {
		return nil
	}
	return svc.CheckBucket(ctx)
}
