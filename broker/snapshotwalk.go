package broker

// walk is the walker's place: the lists or maps it still has to go through.
// visit saves one record; between two of them pause may give up the lock.
type walk struct {
	b     *Broker
	pause func()
	every int // records that one hold of the lock looks at
	steps int
}

func (w *walk) step() {
	w.steps++
	if w.steps%w.every == 0 || len(w.b.tracker.entries.buf) > 256<<10 {
		w.pause()
	}
}

// everything saves all records that the touch functions have not saved yet.
// Ranging over a map stays sound though the map changes during the pauses:
// what is there all along is met once, and what goes was touched before.
func (w *walk) everything() {
	t, s := &w.b.tracker, &w.b.state
	for _, q := range s.queues {
		if t.markSaved(&q.epoch) {
			q.snapshot(&t.entries)
		}
		w.step()
	}
	for p := range s.partitions.all() {
		if t.markSaved(&p.epoch) {
			w.b.snapshotPartition(&t.entries, p)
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
	for _, f := range s.files {
		if t.markSaved(&f.epoch) {
			f.snapshot(&t.entries)
		}
		w.step()
	}
}

// difference saves the records that changed since the last checkpoint, and a
// tombstone for each that is gone.
func (w *walk) difference() {
	b := w.b
	s, c := &b.state, &b.tracker.held
	for _, q := range c.queues {
		save(w, &q.epoch, s.queues[q.id] == q, q.snapshot, &queueGone{q.id})
	}
	for _, id := range c.partitions {
		// One that is gone is in c.gone, or went after the cut and was saved then.
		if p := s.partitions.get(id); p != nil {
			save(w, &p.epoch, true, func(e *encoder) { b.snapshotPartition(e, p) }, nil)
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
		save(w, &f.epoch, s.files[f.id] == f, f.snapshot, &fileGone{f.id})
	}
}

// walkStep is the usual walk.every.
const walkStep = 512

// save writes the image of a record that lives, or its tombstone.
func save(w *walk, epoch *uint32, lives bool, snapshot func(*encoder), gone event) {
	t := &w.b.tracker
	if t.markSaved(epoch) {
		if lives {
			snapshot(&t.entries)
		} else {
			t.entries.entry(gone.encode)
		}
	}
	w.step()
}
