package state

import (
	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// dirtyTracker uses copy-on-write to snapshot the state at one LSN while writes continue.
//
// A cut begins a checkpoint and a new epoch. After it, each entity is saved exactly once: before
// an event first changes it, or when the walk reaches it, whichever comes first.
//
// Epochs are even numbers. An entity carries the epoch in which it last changed, or the odd number
// before the current epoch once the walk has saved it. Zero marks an entity that is being created,
// and 1 an entity that was loaded from a checkpoint.
//
// A packed partition cannot carry an epoch. The walk therefore saves partitions in order, and leaves out those in
// changed.
type dirtyTracker struct {
	epoch   uint32        // the current epoch
	cutting bool          // a checkpoint is in progress, and not all is saved
	entries codec.Encoder // saved, but not yet written to the checkpoint file
	changed changes       // the entities that changed since the last cut
	held    changes       // those that changed before it, which the checkpoint in progress saves

	// groupsGone are the groups that were deleted after that cut. Their cursors still belong to the
	// checkpoint, although deleting a group touches none of its partitions.
	groupsGone map[queend.GroupID]bool

	page       queend.PartitionID // the page of partitions that the walk has reached
	pageSaved  uint64             // those of them that it has saved
	savesPages bool               // see SavePages

	flowKeys []frozenKeys // of the flows that are saved, and not encoded yet
	jobs     []frozenJobs // the same for partitions

	savedSpans int64 // of jobs, since the last cut
}

// changes lists changed and removed entities, once for each epoch in which they changed.
type changes struct {
	queues      []*Queue
	flows       []*Flow
	partitions  idSet
	groups      []*Group
	labels      []*Label
	deadLetters []*DeadLetter
	files       []*index.File
	objects     []*Object
}

func (c *changes) append(other *changes) {
	c.queues = append(c.queues, other.queues...)
	c.flows = append(c.flows, other.flows...)
	c.partitions.addAll(&other.partitions)
	c.groups = append(c.groups, other.groups...)
	c.labels = append(c.labels, other.labels...)
	c.deadLetters = append(c.deadLetters, other.deadLetters...)
	c.files = append(c.files, other.files...)
	c.objects = append(c.objects, other.objects...)
}

const (
	loadedEpoch uint32 = 1
	firstEpoch  uint32 = 2
)

// markSaved reports whether the walk still has to save an entity, and marks it as saved.
func (t *dirtyTracker) markSaved(epoch *uint32) bool {
	if *epoch > t.epoch-2 {
		return false
	}
	*epoch = t.epoch - 1
	return true
}

// hasPassed reports whether the walk is done with a partition.
func (t *dirtyTracker) hasPassed(id queend.PartitionID) bool {
	page, bit := PageOf(id)
	if page == t.page {
		return t.pageSaved&bit != 0
	}
	return page < t.page
}

// cut ends the epoch. Later changes are not part of the checkpoint.
func (t *dirtyTracker) cut() {
	t.epoch += 2
	t.savedSpans, t.savesPages = 0, false
	t.page, t.pageSaved = 0, 0
	t.cutting, t.groupsGone = true, map[queend.GroupID]bool{}
	t.entries = codec.Encoder{}
	t.held.append(&t.changed)
	t.changed = changes{}
}

// finish ends a checkpoint. If it failed, its changes count as unsaved again.
func (t *dirtyTracker) finish(saved bool) {
	t.cutting, t.groupsGone, t.flowKeys, t.jobs = false, nil, nil, nil
	t.entries = codec.Encoder{}
	if !saved {
		t.held.append(&t.changed)
		t.changed = t.held
	}
	t.held = changes{}
}

// take returns the entries saved so far, and collects the next ones in buf.
func (t *dirtyTracker) take(buf []byte) []byte {
	taken := t.entries.Buf
	t.entries = codec.Encoder{Buf: buf[:0]}
	return taken
}

// Apply must call a touch method before it changes or deletes an entity, and when it creates one.

func (s *State) touchQueue(q *Queue) { touch(s, &q.epoch, &s.tracker.changed.queues, q, q.snapshot) }
func (s *State) touchGroup(g *Group) { touch(s, &g.epoch, &s.tracker.changed.groups, g, g.snapshot) }
func (s *State) touchLabel(l *Label) { touch(s, &l.epoch, &s.tracker.changed.labels, l, l.snapshot) }

func (s *State) touchDeadLetter(l *DeadLetter) {
	touch(s, &l.epoch, &s.tracker.changed.deadLetters, l, l.snapshot)
}

func (s *State) touchFile(f *index.File) {
	touch(s, &f.Epoch, &s.tracker.changed.files, f, func(e *codec.Encoder) { snapshotFile(e, f) })
}

func (s *State) touchObject(o *Object) { touch(s, &o.epoch, &s.tracker.changed.objects, o, o.snapshot) }

func (s *State) touchPartition(p *Partition) {
	if t := &s.tracker; p.changedIn != t.epoch {
		p.changedIn = t.epoch
		isFirstChange := t.changed.partitions.add(p.ID)
		if isFirstChange && t.cutting && !t.hasPassed(p.ID) {
			s.snapshotPartition(&t.entries, p)
		}
	}
	p.unsettle()
	s.Observer.PartitionChanging(p)
}

// touch handles the first change of an entity in the current epoch. It lists the entity as
// changed, and saves it first if the checkpoint in progress still needs it.
func touch[T any](s *State, epoch *uint32, changed *[]T, entity T, snapshot func(*codec.Encoder)) {
	t := &s.tracker
	if *epoch == t.epoch {
		return
	}
	if t.cutting && *epoch != 0 && *epoch <= t.epoch-2 {
		snapshot(&t.entries)
	}
	*epoch, *changed = t.epoch, append(*changed, entity)
}
