package store

import (
	"cmp"
	"maps"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/state"
)

// A file whose messages are of about the same age expires as a whole, and deleting it costs nothing. Merges and joins
// therefore keep to windows of time, and leave alone what is about to expire.
//
// When a file expires is only a forecast, because options change and groups fall behind. It affects no result, and a
// file that outlives it is treated as one that never expires.

const (
	// windowsPerLife is the lifetime of a file divided by the most time that a merge of it may span.
	windowsPerLife = 4

	// forever is a lifetime that can be added to a timestamp.
	forever = state.Never / 2
)

// lifetime is how long after their push messages are expected to keep their payloads, and their runs.
type lifetime struct{ payloads, runs int64 }

func (l lifetime) compare(other lifetime) int {
	return cmp.Or(cmp.Compare(l.runs, other.runs), cmp.Compare(l.payloads, other.payloads))
}

// fileLife describes the runs that were installed in a file. The state lock guards it.
type fileLife struct {
	oldest, newest int64              // the ends of its runs; exact, because findRuns looks nowhere else
	began          int64              // oldest, or that of the files that were merged into it
	first, last    queend.PartitionID // the range of its partitions; exact too
	runs           int
	bytes          map[lifetime]int64 // nil once usual is known
	usual          lifetime
}

// lifetimeOf assumes that the groups of a partition keep up.
func (mg *Merger) lifetimeOf(p *state.Partition) lifetime {
	if !p.Listed {
		return lifetime{forever, forever}
	}
	limits := state.RetentionOf(&p.Queue.Options)
	payloads := min(cmp.Or(limits.Any, forever), cmp.Or(limits.Completed, forever))
	return lifetime{payloads, max(payloads, mg.store.IDWindow(p))}
}

// noteRun adds a run to the life of its file.
func (mg *Merger) noteRun(p *state.Partition, run *index.Run) {
	l := mg.lives[run.File]
	if l == nil {
		l = &fileLife{oldest: run.LastTime, began: run.LastTime, first: p.ID, bytes: map[lifetime]int64{}}
		mg.lives[run.File] = l
	}
	l.oldest, l.newest = min(l.oldest, run.LastTime), max(l.newest, run.LastTime)
	l.began = min(l.began, run.LastTime)
	l.first, l.last = min(l.first, p.ID), max(l.last, p.ID)
	l.runs++
	l.bytes[mg.lifetimeOf(p)] += int64(run.Bytes)
}

// inheritAge gives a merged file the beginning of its sources, which the ends of its long runs do not show.
func (mg *Merger) inheritAge(merged queend.FileID, sources []queend.FileID) {
	for _, id := range sources {
		if l, source := mg.lives[merged], mg.lives[id]; l != nil && source != nil {
			l.began = min(l.began, source.began)
		}
	}
}

// lifeOf returns the life of a file, all of whose runs must be installed.
func (mg *Merger) lifeOf(id queend.FileID) *fileLife {
	l := mg.lives[id]
	if l == nil {
		return &fileLife{usual: lifetime{forever, forever}} // it has no runs
	}
	if l.bytes != nil {
		l.usual, l.bytes = usualLifetime(l.bytes), nil
	}
	if mg.isOverdue(l.newest + l.usual.runs) {
		l.usual = lifetime{forever, forever}
	}
	return l
}

// usualLifetime returns the time after which at most an eighth of the bytes are left, which are cheap to move.
func usualLifetime(bytes map[lifetime]int64) (usual lifetime) {
	var total, ended int64
	for _, n := range bytes {
		total += n
	}
	for _, l := range slices.SortedFunc(maps.Keys(bytes), lifetime.compare) {
		if ended < total-total/8 {
			usual = l
		}
		ended += bytes[l]
	}
	return usual
}

// NoteRetention records when the last complete round of retention began. The caller holds the lock.
func (mg *Merger) NoteRetention(began int64) { mg.retainedAt = began }

// isOverdue reports whether retention should have removed what expires at a time. The margin is for a follower, which
// waits for the rounds of its leader.
func (mg *Merger) isOverdue(expiry int64) bool {
	return mg.retainedAt > expiry+2*mg.engine.Config.RetentionMS*state.Millisecond
}

func (l *fileLife) window() int64 { return l.usual.runs / windowsPerLife }

// endsSoon reports whether a file is in the last window of its life.
func (mg *Merger) endsSoon(id queend.FileID) bool {
	l := mg.lifeOf(id)
	return mg.engine.Now() >= l.newest+l.usual.runs-l.window()
}

// shrinksSoon reports whether a short wait would spare a merge the payloads of a file, or all of it. The wait is
// shorter still for a file that is mostly dead.
func (mg *Merger) shrinksSoon(f *index.File) bool {
	l, longest := mg.lifeOf(f.ID), forever
	if f.LiveBytes() < f.Bytes/4 {
		longest = mg.engine.Config.SealAgeSeconds * state.Second
	}
	isEnding := func(life int64) bool {
		end := l.newest + life
		return mg.engine.Now() >= end-min(life/windowsPerLife, longest) && !mg.isOverdue(end)
	}
	return isEnding(l.usual.payloads) || isEnding(l.usual.runs)
}

// timeWindow is files that may be merged with each other.
type timeWindow struct {
	files      []queend.FileID // in ascending order
	began, end int64
}

// windowsOf divides files into windows, the oldest first. It leaves out those that end soon.
func (mg *Merger) windowsOf(files []queend.FileID) (windows []timeWindow) {
	files = slices.DeleteFunc(slices.Clone(files), mg.endsSoon)
	slices.SortStableFunc(files, func(a, b queend.FileID) int {
		return cmp.Compare(mg.lifeOf(a).began, mg.lifeOf(b).began)
	})
	for _, id := range files {
		l, n := mg.lifeOf(id), len(windows)
		if n == 0 || !windows[n-1].fits(l) {
			windows = append(windows, timeWindow{began: l.began, end: state.Never})
		}
		w := &windows[len(windows)-1]
		w.files, w.end = append(w.files, id), min(w.end, w.began+l.window())
	}
	for _, w := range windows {
		slices.Sort(w.files)
	}
	return windows
}

func (w *timeWindow) fits(l *fileLife) bool { return l.newest <= min(w.end, w.began+l.window()) }
