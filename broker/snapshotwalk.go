package broker

// beginSnapshot fixes the current state as the content of the next checkpoint, and returns
// its first entries. walkSnapshot returns the others, and endSnapshot must follow in any case.
func (s *state) beginSnapshot() (entries []byte) {
	s.tracker.cut()
	var e encoder
	s.snapshotGlobals(&e)
	return e.buf
}

// walkSnapshot encodes the state as it was at beginSnapshot: all of it if full is set, or
// else the changes since the last checkpoint. After every step entities it passes the
// entries so far to pause, which may release the lock but must not keep them. It returns
// the last entries.
func (s *state) walkSnapshot(full bool, step int, pause func(entries []byte)) (rest []byte) {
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

// endSnapshot ends a checkpoint. If it was not saved, its changes go into the next one.
func (s *state) endSnapshot(saved bool) { s.tracker.finish(saved) }

// walk is the walker's place: the lists or maps it still has to go through.
// visit saves one record; between two of them pause may give up the lock.
type walk struct {
	state *state
	pause func()
	every int // records that one hold of the lock looks at
	steps int
}

func (w *walk) step() {
	w.steps++
	if w.steps%w.every == 0 || len(w.state.tracker.entries.buf) > 256<<10 {
		w.pause()
	}
}

// everything saves all records that the touch functions have not saved yet.
// Ranging over a map stays sound though the map changes during the pauses:
// what is there all along is met once, and what goes was touched before.
func (w *walk) everything() {
	t, s := &w.state.tracker, w.state
	for _, q := range s.queues {
		if t.markSaved(&q.epoch) {
			q.snapshot(&t.entries)
		}
		w.step()
	}
	for p := range s.partitions.all() {
		if t.markSaved(&p.epoch) {
			s.snapshotPartition(&t.entries, p)
		}
		w.step()
	}
	for _, g := range s.groups {
		if t.markSaved(&g.epoch) {
			g.snapshot(&t.entries)
		}
		w.step()
	}
	for _, l := range s.labels {
		if t.markSaved(&l.epoch) {
			l.snapshot(&t.entries)
		}
		w.step()
	}
	// In order, because that is how a start rebuilds the index fastest.
	for some := s.deadLetterIndex.after(nil, walkStep); len(some) > 0; some = s.deadLetterIndex.after(some[len(some)-1], walkStep) {
		for _, l := range some {
			if t.markSaved(&l.epoch) {
				l.snapshot(&t.entries)
			}
			w.step()
		}
	}
	for _, f := range s.catalog.Files {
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
		save(w, &q.epoch, s.queues[q.id] == q, q.snapshot, &queueGone{q.id})
	}
	for _, id := range c.partitions {
		// One that is gone is in c.gone, or went after the cut and was saved then.
		if p := s.partitions.get(id); p != nil {
			save(w, &p.epoch, true, func(e *encoder) { s.snapshotPartition(e, p) }, nil)
		}
	}
	for _, p := range c.gone {
		save(w, &p.epoch, false, nil, &partitionGone{p.id})
	}
	for _, g := range c.groups {
		save(w, &g.epoch, s.groups[g.id] == g, g.snapshot, &groupGone{g.id})
	}
	for _, l := range c.labels {
		save(w, &l.epoch, s.labels[l.labelKey] == l, l.snapshot, &labelSet{labelKey: l.labelKey, gone: true})
	}
	for _, l := range c.deadLetters {
		save(w, &l.epoch, s.deadLetters[l.id] == l, l.snapshot, &deadLetterGone{l.id})
	}
	for _, f := range c.files {
		save(w, &f.Epoch, s.catalog.Files[f.ID] == f, func(e *encoder) { snapshotFile(e, f) }, &fileGone{f.ID})
	}
}

// walkStep is the usual walk.every.
const walkStep = 512

// save writes the image of a record that lives, or its tombstone.
func save(w *walk, epoch *uint32, lives bool, snapshot func(*encoder), gone event) {
	t := &w.state.tracker
	if t.markSaved(epoch) {
		if lives {
			snapshot(&t.entries)
		} else {
			t.entries.entry(gone.encode)
		}
	}
	w.step()
}
