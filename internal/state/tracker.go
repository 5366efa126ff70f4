package state

import (
	"queend"
	"queend/index"
	"queend/internal/codec"
)

// dirtyTracker makes checkpoints sharp: what it collects is the state exactly as
// it was after the record of one LSN, though the state goes on changing.
//
// Epochs are even numbers. A record carries the epoch in which it last
// changed, or that epoch plus one once the checkpoint that ended it has saved
// the record; zero is a record that is just being created, and 1 one that
// boot loaded. cut begins a new epoch. From then on the image of a record
// goes to the checkpoint either when it is first touched, before it changes,
// or when the walker comes by, whichever is first.
type dirtyTracker struct {
	epoch   uint32        // current, even
	cutting bool          // records of older epochs still have to be saved
	entries codec.Encoder // saved and not yet fetched by the writer of the checkpoint
	changed changes       // what changed since the last finished checkpoint, or is gone
	held    changes       // the same up to the cut, while a checkpoint is made
}

// changes lists records. One that changed in several epochs is listed in
// each.
type changes struct {
	queues      []*Queue
	partitions  []queend.PartitionID
	gone        []*Partition // of them
	groups      []*Group
	labels      []*Label
	deadLetters []*DeadLetter
	files       []*index.File
}

// append adds all of other.
func (c *changes) append(other *changes) {
	c.queues = append(c.queues, other.queues...)
	c.partitions = append(c.partitions, other.partitions...)
	c.gone = append(c.gone, other.gone...)
	c.groups = append(c.groups, other.groups...)
	c.labels = append(c.labels, other.labels...)
	c.deadLetters = append(c.deadLetters, other.deadLetters...)
	c.files = append(c.files, other.files...)
}

const (
	loadedEpoch uint32 = 1
	firstEpoch  uint32 = 2
)

// markChanged reports whether a record is about to change for the first time in
// this epoch, and moves it to it. save says that its image has to be saved
// before.
func (t *dirtyTracker) markChanged(epoch *uint32) (first, save bool) {
	if *epoch == t.epoch {
		return false, false
	}
	save = t.cutting && *epoch != 0 && *epoch <= t.epoch-2
	*epoch = t.epoch
	return true, save
}

// markSaved reports whether the walker still has to save a record, and marks it.
func (t *dirtyTracker) markSaved(epoch *uint32) bool {
	if *epoch > t.epoch-2 {
		return false
	}
	*epoch = t.epoch - 1
	return true
}

// cut ends the epoch: what changes from now on is not in the checkpoint.
func (t *dirtyTracker) cut() {
	t.epoch += 2
	t.cutting = true
	t.entries = codec.Encoder{}
	t.held.append(&t.changed)
	t.changed = changes{}
}

// finish ends a checkpoint. After one that failed its changes count as not
// saved.
func (t *dirtyTracker) finish(saved bool) {
	t.cutting = false
	t.entries = codec.Encoder{}
	if !saved {
		t.held.append(&t.changed)
		t.changed = t.held
	}
	t.held = changes{}
}

// take returns the images saved so far. The slice is the caller's; in exchange
// the memory of room is used for the next ones.
func (t *dirtyTracker) take(buf []byte) []byte {
	taken := t.entries.Buf
	t.entries = codec.Encoder{Buf: buf[:0]}
	return taken
}

// The touch functions are called by apply before it changes a record, also
// when it creates or deletes one.

func (s *State) touchQueue(q *Queue) {
	first, save := s.tracker.markChanged(&q.epoch)
	if save {
		q.snapshot(&s.tracker.entries)
	}
	if first {
		s.tracker.changed.queues = append(s.tracker.changed.queues, q)
	}
}

func (s *State) touchPartition(p *Partition) {
	first, save := s.tracker.markChanged(&p.epoch)
	if save {
		s.snapshotPartition(&s.tracker.entries, p)
	}
	if first {
		s.tracker.changed.partitions = append(s.tracker.changed.partitions, p.ID)
	}
	s.Observer.PartitionChanging(p)
}

func (s *State) touchGroup(g *Group) {
	first, save := s.tracker.markChanged(&g.epoch)
	if save {
		g.snapshot(&s.tracker.entries)
	}
	if first {
		s.tracker.changed.groups = append(s.tracker.changed.groups, g)
	}
}

func (s *State) touchLabel(l *Label) {
	first, save := s.tracker.markChanged(&l.epoch)
	if save {
		l.snapshot(&s.tracker.entries)
	}
	if first {
		s.tracker.changed.labels = append(s.tracker.changed.labels, l)
	}
}

func (s *State) touchDeadLetter(l *DeadLetter) {
	first, save := s.tracker.markChanged(&l.epoch)
	if save {
		l.snapshot(&s.tracker.entries)
	}
	if first {
		s.tracker.changed.deadLetters = append(s.tracker.changed.deadLetters, l)
	}
}

func (s *State) touchFile(f *index.File) {
	first, save := s.tracker.markChanged(&f.Epoch)
	if save {
		snapshotFile(&s.tracker.entries, f)
	}
	if first {
		s.tracker.changed.files = append(s.tracker.changed.files, f)
	}
}
