// Package restore makes the data directory of a single node from a continuous backup (OS14).
//
// [Survey] tells which moments the bucket offers, and [Choose] which timeline is meant (chain.go). [Run] downloads the
// newest base before the moment (download.go), and applies the log that follows it (replay.go). It writes to the
// bucket only for the sake of offloaded messages (objects.go). [Automatic] does all that at the start of a broker.
//
// # Where to start
//
//   - How a moment is restored from the bucket: Run in restore.go, and Rebuild.Apply in internal/store/rebuild.go.
//   - How a restore chooses its timeline, and an empty broker restores itself: Choose in chain.go,
//     Shipper.NoteDeparture in internal/backup/shiporigin.go, and Automatic.Run in automatic.go.
//   - How an empty broker is kept from serving beside its backup: RefuseBackup in empty.go.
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
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/state"
	"queend/internal/store"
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

	// TakeOver means that every broker that has written to the bucket is gone for good. Offloaded messages are adopted
	// and not copied (OS31), and the restored broker's timeline succeeds all others (OS35).
	TakeOver bool
	// Resume means that the broker goes on by itself (OS36). It gets no hold, and the restore writes nothing to the
	// bucket, because the broker adopts the offloaded messages when it begins its timeline.
	Resume bool
	// Drill is for a restore that resumes. It also reads the end of each object with offloaded messages, because a
	// listing does not show one whose key or rights are gone (OS37).
	Drill bool
	Home  string // where the directory will be; "" for Dir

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
	// Spooled counts the pushes that were accepted during maintenance, and not drained yet.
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

var errGap = errors.New("the backup has a gap, because records were dropped before they were shipped " +
	"or lost in the bucket, and no base lies between the gap and the moment: none was completed, or it is lost")

// Format gives a moment exactly.
func Format(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000000Z") }

// Run restores a moment. If a base is damaged, it begins again with the one before. The caller must verify and
// sync the directory, and call Result.Objects.Discard if that fails.
func Run(ctx context.Context, req Request) (Result, error) {
	h := req.History
	if err := h.unreadable(); err != nil {
		return Result{}, err
	}
	r := &restorer{Request: req, bucket: patient{req.Bucket}}
	routes := h.routes(req.To)
	if len(routes) == 0 {
		return Result{}, &Unreachable{Cause: cmp.Or(errors.Join(h.Damage...), errors.New("there is no base before that moment"))}
	}
	period := slices.IndexFunc(h.Periods, func(p Period) bool { return p.since == routes[0].last().since })
	if period >= 0 && h.Periods[period].endsBefore(req.To) {
		cause := errors.Join(errGap, errors.Join(h.Damage...))
		return Result{}, &Unreachable{Cause: cause, Last: h.Periods[period].To}
	}
	var damage error
	for _, route := range routes {
		if damage != nil && req.Note != nil {
			req.Note(damage)
		}
		var rebuild *store.Rebuild
		rebuild, damage = r.openBase(ctx, &route)
		if damage == nil {
			return r.replay(ctx, rebuild, &route)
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
	bucket  objstore.Store // repeats its calls
	source  *History       // the timeline of the last record that has been applied
	objects Objects

	mu       sync.Mutex // guards progress
	progress Progress
}

func (r *restorer) timeline(id queend.ID) timeline.Timeline {
	return timeline.Timeline{Store: r.bucket, ID: id}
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
