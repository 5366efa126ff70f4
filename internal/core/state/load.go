package state

import (
	"fmt"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/base/codec"
)

// LoadCheckpoint adds one checkpoint file to the state. read must pass every entry of the
// file to visit, and is called twice, because other entries refer to queues and so queues
// are loaded first. FinishLoad must follow the last file of a chain.
func (s *State) LoadCheckpoint(read func(visit func(entry []byte) error) error) error {
	s.tracker.epoch = loadedEpoch
	isKind := func(entry []byte, kind byte) bool { return len(entry) > 0 && entry[0] == kind }
	// The tombstone of a flow also comes first, because the file may have a new flow of the same name.
	isEarly := func(entry []byte) bool { return isKind(entry, kindQueueSet) || isKind(entry, kindFlowGone) }
	if err := read(func(entry []byte) error {
		if !isEarly(entry) {
			return nil
		}
		return s.LoadEntry(entry)
	}); err != nil {
		return err
	}
	// A file may have both the tombstone of a label and a new label with the same key.
	created := map[LabelKey]bool{}
	var tombstones []LabelSet
	if err := read(func(entry []byte) error {
		if isEarly(entry) {
			return nil
		}
		if isKind(entry, kindLabelSet) {
			var l LabelSet
			l.decode(&codec.Decoder{Buf: entry[1:]})
			if l.Gone {
				tombstones = append(tombstones, l)
				return nil
			}
			created[l.LabelKey] = true
		}
		return s.LoadEntry(entry)
	}); err != nil {
		return err
	}
	for _, l := range tombstones {
		if !created[l.LabelKey] {
			l.apply(s, 0)
		}
	}
	return nil
}

// LoadEntry adds one checkpoint entry to the state.
func (s *State) LoadEntry(entry []byte) error {
	d := codec.Decoder{Buf: entry}
	switch kind := d.Byte(); kind {
	case KindPartitionSnapshot:
		return s.loadPartition(&d)
	case KindDeadLetterSnapshot:
		s.loadDeadLetter(&d)
	case KindGlobalsSnapshot:
		s.loadGlobals(&d)
	default:
		ev := newEvent(kind)
		if ev == nil {
			return fmt.Errorf("%w: unknown entry kind %d", codec.ErrDamagedRecord, kind)
		}
		ev.decode(&d)
		if d.Err == nil {
			if set, ok := ev.(*FlowSet); ok {
				(&FlowGone{set.FlowRef}).apply(s, 0) // its current keys follow this entry
			}
			ev.apply(s, 0)
		}
	}
	return d.Err
}

// partitionHead holds the fields of a partition's snapshot that precede the local ones.
type partitionHead struct {
	PartitionMeta
	queue    queend.QueueID
	name     string
	internal bool
}

func decodePartitionHead(d *codec.Decoder) (h partitionHead) {
	h.ID, h.queue, h.UUID = decodePartitionID(d), queend.QueueID(d.Uint()), d.ID()
	h.name, h.internal = d.Text(), d.Bool()
	h.Created, h.LastPush, h.LastUse = d.Int(), d.Int(), d.Int()
	h.Start, h.End = d.Offset(), d.Offset()
	return h
}

func (s *State) loadPartition(d *codec.Decoder) error {
	head := decodePartitionHead(d)
	meta, q, name := head.PartitionMeta, s.Queues[head.queue], head.name
	id := meta.ID
	meta.epoch, meta.Flushed = loadedEpoch, d.Offset()
	runs := decodeRuns(d)
	var all CursorList
	for d.Err == nil && len(d.Buf) > 0 {
		cur := new(Cursor)
		cur.decode(d)
		all.put(cur)
	}
	if d.Err == nil && q == nil {
		d.Fail(fmt.Sprintf("partition %d is of no queue", id))
	}
	p := s.Partitions.Get(id)
	if p != nil && (p.UUID != meta.UUID || p.Name != name || p.Queue != q) {
		d.Fail(fmt.Sprintf("partition %d is called %q, and %q in the file before", id, name, p.Name))
	}
	if d.Err != nil {
		return d.Err
	}
	if p == nil {
		p = s.insertPartition(Partition{Queue: q, Name: name}, meta, head.internal)
	} else {
		meta.Ordinal = p.Ordinal
		*p.PartitionMeta = meta
	}
	p.Cursors, p.Tail = all, nil
	delete(q.reservations, id) // the current ones follow this entry
	delete(q.metadata, id)
	delete(q.termEnds, id)
	delete(q.cold, id)
	s.Clock.dropFloors(p.UUID)
	p.setRuns(runs)
	return nil
}

func decodeRuns(d *codec.Decoder) index.Runs {
	runs := make(index.Runs, 0, d.Count(8))
	for range cap(runs) {
		file := queend.FileID(d.Uint())
		if d.Err == nil && file == 0 {
			d.Fail("a run is in no file")
		}
		runs = append(runs, decodeRun(d, file))
	}
	return runs
}

func (s *State) loadDeadLetter(d *codec.Decoder) {
	l := &DeadLetter{ID: d.ID(), Queue: s.Queues[queend.QueueID(d.Uint())], epoch: loadedEpoch}
	l.Group = d.Text()
	l.Partition = queend.PartitionID(d.Uint())
	l.Offset = d.Offset()
	l.StoredAt = d.Offset()
	l.FailedAt = d.Int()
	if d.Err == nil && l.Queue == nil {
		d.Fail("dead letter " + l.ID.String() + " is of no queue")
	}
	if d.Err == nil {
		s.insertDeadLetter(l)
	}
}

func (s *State) loadGlobals(d *codec.Decoder) {
	s.LastQueue = queend.QueueID(d.Uint())
	s.LastPartition = queend.PartitionID(d.Uint())
	s.LastGroup = queend.GroupID(d.Uint())
	s.Catalog.LastFile = queend.FileID(d.Uint())
	s.LastTimestamp = d.Int()
	s.Maintenance = d.Bool()
	s.PopMaintenance = d.Bool()
	s.Switches = Switches{}  // an entry follows if any is set
	s.Clock.steps.Store(nil) // the steps follow as entries too
	s.Totals = Totals{}
	s.Totals.decode(d)
}

// FinishLoad derives what checkpoints leave out: the counts and the order of partitions.
func (s *State) FinishLoad() {
	s.tracker = dirtyTracker{epoch: firstEpoch} // what was loaded is clean
	for _, f := range s.Catalog.Files {
		f.Runs, f.Dead = 0, 0
	}
	for o := range s.Objects.All() {
		o.Runs, o.LiveBytes = 0, 0
	}
	s.Objects.Runs, s.Objects.LiveBytes = 0, 0
	for p := range s.Partitions.All() {
		p.DeadLetters = 0
		s.Objects.count(p.Cold(), 1)
		for i := range p.Runs() {
			if f := s.Catalog.Files[p.Runs()[i].File]; f != nil {
				f.Runs++
			}
		}
	}
	for _, l := range s.DeadLetters {
		if p := s.Partitions.Get(l.Partition); p != nil {
			p.DeadLetters++
		}
	}
	for _, q := range s.Queues {
		q.Order = slices.DeleteFunc(q.Order, func(id queend.PartitionID) bool { return id == 0 })
		slices.Sort(q.Order)
		for i, id := range q.Order {
			s.Partitions.Get(id).Ordinal = int32(i)
		}
	}
}
