package broker

import (
	"fmt"
	"slices"

	"queend"
	"queend/index"
)

// loadEntry puts the entry of a checkpoint into the state.
func (b *Broker) loadEntry(entry []byte) error {
	d := decoder{buf: entry}
	switch kind := d.byte(); kind {
	case kindPartitionSnapshot:
		return b.loadPartition(&d)
	case kindDeadLetterSnapshot:
		b.loadDeadLetter(&d)
	case kindGlobalsSnapshot:
		b.state.loadGlobals(&d)
	default:
		ev := newEvent(kind)
		if ev == nil {
			return fmt.Errorf("%w: unknown entry kind %d", errDamagedRecord, kind)
		}
		if ev.decode(&d); d.err == nil {
			ev.apply(b, 0)
		}
	}
	return d.err
}

func (b *Broker) loadPartition(d *decoder) error {
	id, q := d.partition(), b.state.queues[queend.QueueID(d.uint())]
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
	p := b.state.partitions.get(id)
	if p != nil && (p.uuid != uuid || p.name != name || p.queue != q) {
		d.fail(fmt.Sprintf("partition %d is called %q, and %q in the file before", id, name, p.name))
	}
	if d.err != nil {
		return d.err
	}
	if p == nil {
		p = b.insertPartition(partition{queue: q, name: name}, meta, internal)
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

func (b *Broker) loadDeadLetter(d *decoder) {
	l := &deadLetter{id: d.id(), queue: b.state.queues[queend.QueueID(d.uint())], epoch: loadedEpoch}
	l.group = d.text()
	l.partition = queend.PartitionID(d.uint())
	l.offset = d.offset()
	l.storedAt = d.offset()
	l.failedAt = d.int()
	if d.err == nil && l.queue == nil {
		d.fail("dead letter " + l.id.String() + " is of no queue")
	}
	if d.err == nil {
		b.insertDeadLetter(l)
	}
}

func (s *state) loadGlobals(d *decoder) {
	s.lastQueue = queend.QueueID(d.uint())
	s.lastPartition = queend.PartitionID(d.uint())
	s.lastGroup = queend.GroupID(d.uint())
	s.lastFile = queend.FileID(d.uint())
	s.lastTimestamp = d.int()
	s.maintenance = d.bool()
	s.popMaintenance = d.bool()
	s.totals = totals{}
	s.totals.decode(d)
}

// finishLoad derives what images leave out: counts and the order of partitions.
func (s *state) finishLoad() {
	for _, f := range s.files {
		f.runs, f.dead = 0, 0
	}
	for p := range s.partitions.all() {
		p.deadLetters = 0
		for i := range p.runs() {
			if f := s.files[p.runs()[i].File]; f != nil {
				f.runs++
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
