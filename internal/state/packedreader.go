package state

import (
	"encoding/binary"
	"fmt"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// partitionMemory is the memory into which a partition is decoded. It may be used again.
type partitionMemory struct {
	partition *Partition
	many      *manyRuns
	cursors   []Cursor
}

// newPartition returns a zero partition.
func (m *partitionMemory) newPartition() *Partition {
	if m.partition == nil {
		m.partition = new(Partition)
	}
	*m.partition = Partition{}
	return m.partition
}

// newRuns gives the partition n runs, for the caller to fill in.
func (m *partitionMemory) newRuns(n int) index.Runs {
	if n <= 1 {
		return m.partition.one[:n]
	}
	if m.many == nil {
		m.many = new(manyRuns)
	}
	*m.many = manyRuns{runs: slices.Grow(m.many.runs[:0], n)[:n]}
	m.partition.many = m.many
	return m.many.runs
}

// decode returns a copy of a packed partition. Its name points into the block.
func (t *PartitionTable) decode(page *partitionPage, id queend.PartitionID, m *partitionMemory) *Partition {
	r := recordReader{data: page.records.record(id % PageSize)}
	p := m.newPartition()
	p.ID, p.Listed, p.isCopy = id, true, true
	queue, name := r.identity()
	p.Queue, p.Name = t.queue(queue), name
	p.Created = page.records.base + r.number()
	p.LastPush = p.Created + r.number()
	p.LastUse = p.Created + r.number()
	p.Oldest = p.Created + r.number()
	p.Start = r.offset()
	if p.Start < 0 {
		p.First = -p.Start
		p.Start = p.First + r.offset()
	}
	p.End = p.Start + r.offset()
	p.Flushed = p.End
	deadLetters := r.number()
	p.DeadLetters, p.RetentionBlocked = int32(deadLetters>>1), deadLetters&1 != 0
	runs, coldRuns, cursors := r.count(), r.count(), r.count()
	r.timedID(&p.UUID, p.Created)
	r.runs(p, m.newRuns(runs))
	if coldRuns > 0 {
		cold := make(index.Runs, coldRuns)
		r.runs(p, cold)
		p.setCold(cold, bytesOf(cold))
	}
	m.cursors = slices.Grow(m.cursors[:0], cursors)[:cursors]
	for i := range m.cursors {
		r.cursor(p, &m.cursors[i])
		p.Cursors.put(&m.cursors[i])
	}
	if r.at != len(r.data) {
		t.malformed = fmt.Errorf("%w: the record of partition %d is malformed", codec.ErrDamagedRecord, id)
	}
	return p
}

// recordReader is a faster codec.Decoder for a record. After an error it stays beyond the end, and returns zeros.
type recordReader struct {
	data string
	at   int
}

// identity returns the queue and name of a packed partition.
func (page *partitionPage) identity(id queend.PartitionID) (queend.QueueID, string) {
	r := recordReader{data: page.records.record(id % PageSize)}
	return r.identity()
}

func (r *recordReader) fail() { r.at = len(r.data) + 1 }

// identity reads the first fields.
func (r *recordReader) identity() (queue queend.QueueID, name string) {
	return queend.QueueID(r.number()), r.text(r.count())
}

// count reads a number of items that must fit into the record.
func (r *recordReader) count() int {
	n := r.number()
	if uint64(n) > uint64(len(r.data)) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *recordReader) number() int64 {
	var n uint64
	for at, shift := r.at, uint(0); uint(at) < uint(len(r.data)); shift += 7 {
		b := r.data[at]
		at++
		n |= uint64(b&0x7f) << (shift % 64)
		if b < 0x80 {
			r.at = at
			return int64(n>>1) ^ -int64(n&1)
		}
	}
	r.fail()
	return 0
}

func (r *recordReader) offset() queend.Offset { return queend.Offset(r.number()) }

func (r *recordReader) text(size int) string {
	r.at += size
	if r.at > len(r.data) {
		return ""
	}
	return r.data[r.at-size : r.at]
}

func (r *recordReader) timedID(id *queend.ID, near int64) {
	binary.BigEndian.PutUint64(id[:], uint64(near/Millisecond+r.number())<<16)
	copy(id[idTimeSize:], r.text(len(id)-idTimeSize))
}

func (r *recordReader) runs(p *Partition, runs index.Runs) {
	next := p.Start
	for i := range runs {
		run := &runs[i]
		*run = index.Run{File: queend.FileID(r.number())}
		run.First = next + r.offset()
		run.Last = run.First + r.offset()
		run.PayloadFrom = run.First + r.offset()
		run.Pos = uint64(r.number())
		run.Size = uint32(r.number())
		run.Bytes = uint64(r.number())
		run.LastTime = p.LastPush - r.number()
		next = run.Last + 1
	}
}

func (r *recordReader) cursor(p *Partition, c *Cursor) {
	head := r.number()
	*c = Cursor{}
	if head < 0 {
		head, c.Completed = -head, OffsetRange{p.First + r.offset(), p.End - r.offset()}
	}
	c.Group = queend.GroupID(uint64(head) / cursorForms)
	if head%cursorForms == inflightCursor {
		d := codec.Decoder{Buf: []byte(r.text(r.count()))}
		c.decode(&d)
		if d.Err != nil || !c.finished(p) {
			r.fail()
		}
		return
	}
	c.Committed = p.End - r.offset()
	c.LastDelivery = p.LastUse - r.number()
	c.SettledFrom = p.End - r.offset()
	c.SettledTo = p.End - r.offset()
	if head%cursorForms == settledCursor {
		r.timedID(&c.Settled, c.LastDelivery)
	}
}
