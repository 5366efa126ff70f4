package broker

import (
	"fmt"
	"slices"

	"queend"
	"queend/index"
)

// loadCheckpoint adds one checkpoint file to the state. read must pass every entry of the
// file to visit, and is called twice, because other entries refer to queues and so queues
// are loaded first. finishLoad must follow the last file of a chain.
func (s *state) loadCheckpoint(read func(visit func(entry []byte) error) error) error {
	s.tracker.epoch = loadedEpoch
	isKind := func(entry []byte, kind byte) bool { return len(entry) > 0 && entry[0] == kind }
	if err := read(func(entry []byte) error {
		if !isKind(entry, kindQueueSet) {
			return nil
		}
		return s.loadEntry(entry)
	}); err != nil {
		return err
	}
	// A file may have both the tombstone of a label and a new label with the same key.
	created := map[labelKey]bool{}
	var tombstones []labelSet
	if err := read(func(entry []byte) error {
		if isKind(entry, kindQueueSet) {
			return nil
		}
		if isKind(entry, kindLabelSet) {
			var l labelSet
			if l.decode(&decoder{buf: entry[1:]}); l.gone {
				tombstones = append(tombstones, l)
				return nil
			}
			created[l.labelKey] = true
		}
		return s.loadEntry(entry)
	}); err != nil {
		return err
	}
	for _, l := range tombstones {
		if !created[l.labelKey] {
			l.apply(s, 0)
		}
	}
	return nil
}

// loadEntry puts the entry of a checkpoint into the state.
func (s *state) loadEntry(entry []byte) error {
	d := decoder{buf: entry}
	switch kind := d.byte(); kind {
	case kindPartitionSnapshot:
		return s.loadPartition(&d)
	case kindDeadLetterSnapshot:
		s.loadDeadLetter(&d)
	case kindGlobalsSnapshot:
		s.loadGlobals(&d)
	default:
		ev := newEvent(kind)
		if ev == nil {
			return fmt.Errorf("%w: unknown entry kind %d", errDamagedRecord, kind)
		}
		if ev.decode(&d); d.err == nil {
			ev.apply(s, 0)
		}
	}
	return d.err
}

func (s *state) loadPartition(d *decoder) error {
	id, q := decodePartitionID(d), s.queues[queend.QueueID(d.uint())]
	uuid, name := d.id(), d.text()
	internal := d.bool()
	meta := partitionMeta{
		id: id, uuid: uuid, epoch: loadedEpoch, created: d.int(), lastPush: d.int(), lastUse: d.int(),
		start: d.offset(), end: d.offset(), flushed: d.offset(),
	}
	runs := decodeRuns(d)
	var all cursorList
	for d.err == nil && len(d.buf) > 0 {
		cur := new(cursor)
		cur.decode(d)
		all.put(cur)
	}
	if d.err == nil && q == nil {
		d.fail(fmt.Sprintf("partition %d is of no queue", id))
	}
	p := s.partitions.get(id)
	if p != nil && (p.uuid != uuid || p.name != name || p.queue != q) {
		d.fail(fmt.Sprintf("partition %d is called %q, and %q in the file before", id, name, p.name))
	}
	if d.err != nil {
		return d.err
	}
	if p == nil {
		p = s.insertPartition(partition{queue: q, name: name}, meta, internal)
	} else {
		meta.ordinal = p.ordinal
		*p.partitionMeta = meta
	}
	p.cursors, p.tail = all, nil
	p.setRuns(runs)
	return nil
}

// decodeRuns reads the runs of a partition.
func decodeRuns(d *decoder) index.Runs {
	runs := make(index.Runs, 0, d.count(8))
	for range cap(runs) {
		file := queend.FileID(d.uint())
		if d.err == nil && file == 0 {
			d.fail("a run is in no file")
		}
		runs = append(runs, decodeRun(d, file))
	}
	return runs
}

func (s *state) loadDeadLetter(d *decoder) {
	l := &deadLetter{id: d.id(), queue: s.queues[queend.QueueID(d.uint())], epoch: loadedEpoch}
	l.group = d.text()
	l.partition = queend.PartitionID(d.uint())
	l.offset = d.offset()
	l.storedAt = d.offset()
	l.failedAt = d.int()
	if d.err == nil && l.queue == nil {
		d.fail("dead letter " + l.id.String() + " is of no queue")
	}
	if d.err == nil {
		s.insertDeadLetter(l)
	}
}

func (s *state) loadGlobals(d *decoder) {
	s.lastQueue = queend.QueueID(d.uint())
	s.lastPartition = queend.PartitionID(d.uint())
	s.lastGroup = queend.GroupID(d.uint())
	s.catalog.LastFile = queend.FileID(d.uint())
	s.lastTimestamp = d.int()
	s.maintenance = d.bool()
	s.popMaintenance = d.bool()
	s.totals = totals{}
	s.totals.decode(d)
}

// finishLoad derives what images leave out: counts and the order of partitions.
func (s *state) finishLoad() {
	s.tracker = dirtyTracker{epoch: firstEpoch} // what was loaded is clean
	for _, f := range s.catalog.Files {
		f.Runs, f.Dead = 0, 0
	}
	for p := range s.partitions.all() {
		p.deadLetters = 0
		for i := range p.runs() {
			if f := s.catalog.Files[p.runs()[i].File]; f != nil {
				f.Runs++
			}
		}
	}
	for _, l := range s.deadLetters {
		if p := s.partitions.get(l.partition); p != nil {
			p.deadLetters++
		}
	}
	for _, q := range s.queues {
		q.order = slices.DeleteFunc(q.order, func(id queend.PartitionID) bool { return id == 0 })
		slices.Sort(q.order)
		for i, id := range q.order {
			s.partitions.get(id).ordinal = int32(i)
		}
	}
}
