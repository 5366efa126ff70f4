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
	if w.steps%w.every == 0 || len(w.b.tracker.images.buf) > 256<<10 {
		w.pause()
	}
}

// everything saves all records that the touch functions have not saved yet.
// Ranging over a map stays sound though the map changes during the pauses:
// what is there all along is met once, and what goes was touched before.
func (w *walk) everything() {
	t, s := &w.b.tracker, &w.b.state
	for _, q := range s.queues {
		if t.due(&q.epoch) {
			q.image(&t.images)
		}
		w.step()
	}
	for p := range s.partitions.all() {
		if t.due(&p.epoch) {
			w.b.partitionImage(&t.images, p)
		}
		w.step()
	}
	for _, g := range s.groups {
		if t.due(&g.epoch) {
			g.image(&t.images)
		}
		w.step()
	}
	for _, l := range s.labels {
		if t.due(&l.epoch) {
			l.image(&t.images)
		}
		w.step()
	}
	// In order, because that is how a start rebuilds the index fastest.
	for some := s.letters.after(nil, walkStep); len(some) > 0; some = s.letters.after(some[len(some)-1], walkStep) {
		for _, l := range some {
			if t.due(&l.epoch) {
				l.image(&t.images)
			}
			w.step()
		}
	}
	for _, f := range s.files {
		if t.due(&f.epoch) {
			f.image(&t.images)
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
		save(w, &q.epoch, s.queues[q.id] == q, q.image, &queueGone{q.id})
	}
	for _, id := range c.partitions {
		// One that is gone is in c.gone, or went after the cut and was saved then.
		if p := s.partitions.get(id); p != nil {
			save(w, &p.epoch, true, func(e *encoder) { b.partitionImage(e, p) }, nil)
		}
	}
	for _, p := range c.gone {
		save(w, &p.epoch, false, nil, &partitionGone{p.id})
	}
	for _, g := range c.groups {
		save(w, &g.epoch, s.groups[g.id] == g, g.image, &groupGone{g.id})
	}
	for _, l := range c.labels {
		save(w, &l.epoch, s.labels[l.labelKey] == l, l.image, &labelSet{labelKey: l.labelKey, gone: true})
	}
	for _, l := range c.letters {
		save(w, &l.epoch, s.dead[l.id] == l, l.image, &deadLetterGone{l.id})
	}
	for _, f := range c.files {
		save(w, &f.epoch, s.files[f.id] == f, f.image, &fileGone{f.id})
	}
}

// walkStep is the usual walk.every.
const walkStep = 512

// save writes the image of a record that lives, or its tombstone.
func save(w *walk, epoch *uint32, lives bool, image func(*encoder), gone event) {
	t := &w.b.tracker
	if t.due(epoch) {
		if lives {
			image(&t.images)
		} else {
			t.images.entry(gone.encode)
		}
	}
	w.step()
}
