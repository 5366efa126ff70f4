package state

import "queend/internal/codec"

// BeginSnapshot fixes the current state as the content of the next checkpoint, and returns
// its first entries. WalkSnapshot returns the others, and EndSnapshot must follow in any case.
func (s *State) BeginSnapshot() (entries []byte) {
	s.tracker.cut()
	var e codec.Encoder
	s.snapshotGlobals(&e)
	return e.Buf
}

// WalkSnapshot encodes the state as it was at BeginSnapshot: all of it if full is set, or
// else the changes since the last checkpoint. After every step entities it passes the
// entries so far to pause, which may release the lock but must not keep them. It returns
// the last entries.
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
	s.tracker.cutting = false
	return s.tracker.take(nil)
}

// EndSnapshot ends a checkpoint. If it was not saved, its changes go into the next one.
func (s *State) EndSnapshot(saved bool) { s.tracker.finish(saved) }

// walk is the walker's place: the lists or maps it still has to go through.
// visit saves one record; between two of them pause may give up the lock.
type walk struct {
	state *State
	pause func()
	every int // records that one hold of the lock looks at
	steps int
}

func (w *walk) step() {
	w.steps++
	if w.steps%w.every == 0 || len(w.state.tracker.entries.Buf) > 256<<10 {
		w.pause()
	}
}

// everything saves all records that the touch functions have not saved yet.
// Ranging over a map stays sound though the map changes during the pauses:
// what is there all along is met once, and what goes was touched before.
func (w *walk) everything() {
	t, s := &w.state.tracker, w.state
	for _, q := range s.Queues {
		if t.markSaved(&q.epoch) {
			q.snapshot(&t.entries)
		}
		w.step()
	}
	for p := range s.Partitions.All() {
		if t.markSaved(&p.epoch) {
			s.snapshotPartition(&t.entries, p)
		}
		w.step()
	}
	for _, g := range s.Groups {
		if t.markSaved(&g.epoch) {
			g.snapshot(&t.entries)
		}
		w.step()
	}
	for _, l := range s.Labels {
		if t.markSaved(&l.epoch) {
			l.snapshot(&t.entries)
		}
		w.step()
	}
	// In order, because that is how a start rebuilds the index fastest.
	for some := s.DeadLetterIndex.After(nil, WalkStep); len(some) > 0; some = s.DeadLetterIndex.After(some[len(some)-1], WalkStep) {
		for _, l := range some {
			if t.markSaved(&l.epoch) {
				l.snapshot(&t.entries)
			}
			w.step()
		}
	}
	for _, f := range s.Catalog.Files {
		if t.markSaved(&f.Epoch) {
			snapshotFile(&t.entries, f)
		}
		w.step()
	}
}

// difference saves the records that changed since the last checkpoint, and a
// tombstone for each that is gone.
func (w *walk) difference() {
	s, c := w.state, &w.state.tracker.held
	for _, q := range c.queues {
		save(w, &q.epoch, s.Queues[q.ID] == q, q.snapshot, &QueueGone{q.ID})
	}
	for _, id := range c.partitions {
		// One that is gone is in c.gone, or went after the cut and was saved then.
		if p := s.Partitions.Get(id); p != nil {
			save(w, &p.epoch, true, func(e *codec.Encoder) { s.snapshotPartition(e, p) }, nil)
		}
	}
	for _, p := range c.gone {
		save(w, &p.epoch, false, nil, &PartitionGone{p.ID})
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
}

// WalkStep is the usual walk.every.
const WalkStep = 512

// save writes the image of a record that lives, or its tombstone.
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
