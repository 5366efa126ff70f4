package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"queend"
	"queend/internal/disk/codec"
)

// BeginSnapshot fixes the current state as the content of the next checkpoint, and returns
// its first entries. WalkSnapshot returns the others, and EndSnapshot must follow in any case.
func (s *State) BeginSnapshot() (entries []byte) {
	s.tracker.cut()
	s.Rows.cut()
	s.Timers.cut()
	s.JobAnnotations.cut()
	s.Runs.cut()
	var e codec.Encoder
	s.snapshotGlobals(&e)
	return e.Buf
}

// WalkSnapshot encodes the state as it was at BeginSnapshot: all of it if full is set, or else the
// changes since the last checkpoint. After each step entities it passes the entries so far to
// pause, which may release the lock but must not keep them. It returns the remaining entries.
func (s *State) WalkSnapshot(full bool, step int, pause func(entries []byte)) (rest []byte) {
	var spare []byte
	w := &walk{state: s, every: step, pause: func() {
		spare = s.tracker.take(spare)
		pause(spare)
	}}
	if full {
		w.everything()
	} else {
		w.difference()
	}
	s.Rows.walk(w, full, func(r Row) Event { return &RowSet{r} }, func(k Key) Event { return &RowGone{k} })
	s.Timers.walk(w, full, func(t Timer) Event { return &TimerSet{t} }, func(k Key) Event { return &TimerGone{k} })
	s.JobAnnotations.walk(w, full, func(n JobAnnotation) Event { return &AnnotationSet{n} }, func(k Key) Event {
		return &AnnotationGone{annotationKeyOf(k)}
	})
	s.Runs.walk(w, full, func(r Run) Event { return &RunSet{r} }, func(k Key) Event { return &RunGone{runKeyOf(k)} })
	for len(s.tracker.flowKeys)+len(s.tracker.jobs) > 0 { // any pause may add some
		w.flowKeys()
		w.jobs()
	}
	s.tracker.cutting = false
	return s.tracker.take(nil)
}

// EndSnapshot ends a checkpoint. If it was not saved, its changes go into the next one.
func (s *State) EndSnapshot(saved bool) {
	s.tracker.finish(saved)
	s.Rows.finish(saved)
	s.Timers.finish(saved)
	s.JobAnnotations.finish(saved)
	s.Runs.finish(saved)
}

// walk saves the entities that no event has touched since the snapshot began.
type walk struct {
	state  *State
	pause  func()
	every  int // entities between two pauses
	steps  int
	memory partitionMemory
}

func (w *walk) step() {
	w.steps++
	if w.steps%w.every == 0 || len(w.state.tracker.entries.Buf) > 256<<10 {
		w.pause()
	}
}

// everything saves all entities. The maps may change during a pause, which is safe: an entity that
// stays is visited once, and one that is removed was saved when it was touched.
func (w *walk) everything() {
	s := w.state
	for _, q := range inOrderIfFew(s.Queues) {
		save(w, &q.epoch, true, q.snapshot, nil)
		for _, f := range inOrderIfFew(q.Flows) {
			w.flow(f)
		}
	}
	for page := range s.Partitions.PagesFrom(0) {
		w.partitions(page.First, page.All)
	}
	for _, g := range inOrderIfFew(s.Groups) {
		save(w, &g.epoch, true, g.snapshot, nil)
	}
	for _, l := range s.Labels {
		save(w, &l.epoch, true, l.snapshot, nil)
	}
	// In order, because loading them in order is fastest.
	for some := s.DeadLetterIndex.After(nil, WalkStep); len(some) > 0; some = s.DeadLetterIndex.After(some[len(some)-1], WalkStep) {
		for _, l := range some {
			save(w, &l.epoch, true, l.snapshot, nil)
		}
	}
	for _, f := range inOrderIfFew(s.Catalog.Files) {
		save(w, &f.Epoch, true, func(e *codec.Encoder) { snapshotFile(e, f) }, nil)
	}
	for o := range s.Objects.All() {
		save(w, &o.epoch, true, o.snapshot, nil)
	}
}

// inOrderIfFew yields the entries of a map that may change meanwhile. The order affects the compressed
// size of a checkpoint, and thereby when the next base is due, so a simulation needs it to be fixed.
// Sorting a large map would hold the lock for too long.
func inOrderIfFew[K cmp.Ordered, V any](m map[K]V) iter.Seq2[K, V] {
	if len(m) > WalkStep {
		return maps.All(m)
	}
	return func(yield func(K, V) bool) {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			if value, found := m[key]; found && !yield(key, value) {
				return
			}
		}
	}
}

// difference saves the entities that changed since the last checkpoint, and a tombstone for each
// that was removed.
func (w *walk) difference() {
	s, c := w.state, &w.state.tracker.held
	for _, q := range c.queues {
		save(w, &q.epoch, s.Queues[q.ID] == q, q.snapshot, &QueueGone{q.ID})
	}
	for _, f := range c.flows {
		w.flow(f)
	}
	for first, mask := range c.partitions.masksFrom(0) {
		w.partitions(first, mask)
	}
	for _, g := range c.groups {
		save(w, &g.epoch, s.Groups[g.ID] == g, g.snapshot, &GroupGone{g.ID})
	}
	for _, l := range c.labels {
		save(w, &l.epoch, s.Labels[l.LabelKey] == l, l.snapshot, &LabelSet{LabelKey: l.LabelKey, Gone: true})
	}
	for _, l := range c.deadLetters {
		save(w, &l.epoch, s.DeadLetters[l.ID] == l, l.snapshot, &DeadLetterGone{l.ID})
	}
	for _, f := range c.files {
		save(w, &f.Epoch, s.Catalog.Files[f.ID] == f, func(e *codec.Encoder) { snapshotFile(e, f) }, &FileGone{f.ID})
	}
	for _, o := range c.objects {
		save(w, &o.epoch, s.Objects.Get(o.Number) == o, o.snapshot, &ObjectGone{o.Number})
	}
}

// partitions saves some partitions of a page, or their tombstones. It gets the pages in ascending order.
func (w *walk) partitions(first queend.PartitionID, mask uint64) {
	s, t := w.state, &w.state.tracker
	t.page, t.pageSaved = first, w.savePage(first, mask)
	if t.pageSaved != 0 {
		w.step()
	}
	for id := range InPage(first, mask&^t.pageSaved) {
		switch p := s.Partitions.view(id, &w.memory); {
		case t.changed.partitions.has(id): // it was saved before that change, or is newer than the cut
		case p == nil:
			t.entries.Entry((&PartitionGone{id}).encode)
		default:
			s.snapshotPartition(&t.entries, p)
		}
		_, bit := PageOf(id)
		t.pageSaved |= bit
		w.step()
	}
}

// WalkStep is the default number of entities that WalkSnapshot saves between two pauses.
const WalkStep = 512

// save encodes the snapshot of an entity, or its tombstone, unless it was saved already.
func save(w *walk, epoch *uint32, lives bool, snapshot func(*codec.Encoder), gone Event) {
	t := &w.state.tracker
	if t.markSaved(epoch) {
		if lives {
			snapshot(&t.entries)
		} else {
			t.entries.Entry(gone.encode)
		}
	}
	w.step()
}
