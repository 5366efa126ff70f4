// Package restore makes the data directory of a single node from a continuous backup (OS14).
//
// [Survey] tells which moments the bucket offers, and [Choose] which timeline is meant. [Run] downloads the newest
// base before the moment (download.go), and applies the log that follows it (replay.go). It writes to the
// bucket only for the sake of offloaded messages (objects.go).
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"queend"
	"queend/internal/base/datadir"
	"queend/internal/base/objstore"
	"queend/internal/base/timeline"
	"queend/internal/core/state"
	"queend/internal/core/store"
)

// downloads is how many parts or manifests are read at once, or objects copied.
const downloads = 6

// Request describes a restore.
type Request struct {
	Bucket  objstore.Store
	History *History         // from Survey
	To      time.Time        // zero for the last record in the bucket
	Dir     string           // an empty directory, which after an error has unusable files
	Now     func() time.Time // the clock, which dates the timeline that a restore may begin

	// These matter only if messages are offloaded (OS31).
	TakeOver bool   // their objects are adopted, and not copied
	Home     string // where the directory will be; "" for Dir

	// Claim is told about how many bytes will be written, and may refuse that. Progress is told what has been done,
	// and Note of a damaged base that was passed over. Each may be nil, and calls do not overlap.
	Claim    func(bytes int64) error
	Progress func(Progress)
	Note     func(damage error)
}

// Progress says how far a restore has come.
type Progress struct {
	Bytes, Total int64     // of the base, or with Copying of the objects
	Reached      time.Time // the moment of the state, while the log is applied
	Copying      bool
}

// Result describes the restored state.
type Result struct {
	LSN    queend.LSN
	Time   time.Time    // of that record, which is the last one that is not after Request.To
	Digest state.Digest // at that record; the directory also has the hold (OS15), and its own objects
	// AtEnd means that the bucket has no later record. Writes after Time, if there were any, had not been shipped.
	AtEnd bool
	// Spooled counts the pushes that a cluster had accepted during maintenance. Only a cluster delivers them.
	Spooled int64
	Objects Objects
}

// Unreachable is the error for a moment that lies in a gap, or behind a damaged object. It wraps timeline.ErrDamaged.
type Unreachable struct {
	Cause error
	Last  time.Time // the last moment before it that can be restored; zero if there is none
}

func (u *Unreachable) Error() string {
	if u.Last.IsZero() {
		return u.Cause.Error()
	}
	return fmt.Sprintf("%v; the last earlier moment that can be restored is %s", u.Cause, Format(u.Last))
}

func (u *Unreachable) Unwrap() error { return timeline.ErrDamaged }

var errGap = errors.New("the backup has a gap, because records were dropped before they were shipped")

// Format gives a moment exactly.
func Format(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000000Z") }

// The errors of Choose that a caller can explain.
var (
	ErrNoBackup  = errors.New("there is no backup at this URL; it must be the broker's QUEEN_OBJECT_URL, with its prefix and without a timeline")
	ErrAmbiguous = errors.New("several timelines had begun by then, and the broker of one that ends earlier may only have been idle")
)

// Choose returns the timeline with an id or, if that is zero, the only one that began before a moment. It
// cannot prefer one that went on for longer, because another broker may only have been idle.
func Choose(all []History, id queend.ID, to time.Time) (*History, error) {
	named := slices.DeleteFunc(slices.Clone(all), func(h History) bool { return !id.IsZero() && h.Timeline != id })
	having := slices.DeleteFunc(slices.Clone(named), func(h History) bool { return !h.mayHave(to) })
	switch {
	case len(having) == 1 && len(having[0].basesFor(to))+len(having[0].Damage) == 0:
		named = having
	case len(having) == 1:
		return &having[0], nil
	case len(having) > 1:
		return nil, ErrAmbiguous
	case len(all) == 0:
		return nil, ErrNoBackup
	case len(named) == 0:
		return nil, fmt.Errorf("there is no timeline %s", id)
	}
	for _, h := range named {
		if len(h.Periods) > 0 {
			return nil, fmt.Errorf("the backup does not reach back to %s: it begins at %s", Format(to), Format(h.Periods[0].From))
		}
	}
	return nil, errors.New("nothing can be restored yet, because the first base is not complete")
}

// mayHave reports whether a broker may have had a moment in this timeline, even if that cannot be restored.
func (h *History) mayHave(to time.Time) bool {
	return len(h.basesFor(to)) > 0 || len(h.Damage) > 0 || !h.Unused && (to.IsZero() || !h.Owner.Began.After(to))
}

// basesFor returns the bases from which the log may lead to a moment, the newest first.
func (h *History) basesFor(to time.Time) (bases []timeline.Base) {
	for _, b := range slices.Backward(h.bases) {
		if (to.IsZero() || b.Time <= to.UnixMicro()) && (len(bases) == 0 || b.Since == bases[0].Since) {
			bases = append(bases, b)
		}
	}
	return bases
}

// Run restores a moment. If a base is damaged, it begins again with the one before. The caller must verify and
// sync the directory, and call Result.Objects.Discard if that fails.
func Run(ctx context.Context, req Request) (Result, error) {
	h := req.History
	r := &restorer{Request: req, timeline: timeline.Timeline{Store: patient{req.Bucket}, ID: h.Timeline}}
	bases := h.basesFor(req.To)
	if len(bases) == 0 {
		return Result{}, &Unreachable{Cause: cmp.Or(errors.Join(h.Damage...), errors.New("there is no base before that moment"))}
	}
	period := slices.IndexFunc(h.Periods, func(p Period) bool { return p.since == bases[0].Since })
	if p := h.Periods[period]; p.Gap && (req.To.IsZero() || req.To.After(p.To)) {
		return Result{}, &Unreachable{Cause: errors.Join(append([]error{errGap}, h.Damage...)...), Last: p.To}
	}
	var damage error
	for _, base := range bases {
		if damage != nil && req.Note != nil {
			req.Note(damage)
		}
		var rebuild *store.Rebuild
		if rebuild, damage = r.openBase(ctx, base.Number); damage == nil {
			return r.replay(ctx, rebuild, &base)
		} else if !errors.Is(damage, timeline.ErrDamaged) && !errors.Is(damage, datadir.ErrDamaged) {
			return Result{}, damage
		}
		if err := emptyDir(req.Dir); err != nil {
			return Result{}, err
		}
	}
	unreachable := &Unreachable{Cause: damage}
	if period > 0 {
		unreachable.Last = h.Periods[period-1].To
	}
	return Result{}, unreachable
}

// restorer is the state of Run.
type restorer struct {
	Request
	timeline timeline.Timeline
	objects  Objects

	mu       sync.Mutex // guards progress
	progress Progress
}

func (r *restorer) advance(change func(*Progress)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if change(&r.progress); r.Progress != nil {
		r.Progress(r.progress)
	}
}

func emptyDir(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}
