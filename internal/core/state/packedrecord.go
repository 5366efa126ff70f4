package state

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/base/codec"
)

// recordBlock holds the records of a page's packed partitions. It exists only in memory, so its layout may change:
//
//	| the position of each record, u32 | the records |
//
// Most fields of a record are varints, of the difference from a field that is usually close.
type recordBlock struct {
	data string
	mask uint64 // the partitions that have a record; that of an unpacked one is outdated
	base int64  // a time near the creation of the partitions
}

const positionSize = 4

// record returns the record in a slot of the page.
func (b *recordBlock) record(slot queend.PartitionID) string {
	rank := bits.OnesCount64(b.mask & (1<<slot - 1))
	if b.mask>>slot == 1 {
		return b.data[b.position(rank):]
	}
	return b.data[b.position(rank):b.position(rank+1)]
}

func (b *recordBlock) position(rank int) uint32 {
	return binary.LittleEndian.Uint32([]byte(b.data[rank*positionSize:][:positionSize]))
}

// rewrite makes the block hold the partitions of a mask. It encodes those that have an object, and copies the others.
// It returns buf for the next call.
func (b *recordBlock) rewrite(buf []byte, mask uint64, objects *[PageSize]*Partition) []byte {
	buf = append(buf[:0], make([]byte, bits.OnesCount64(mask)*positionSize)...)
	rank := 0
	for slot := range InPage(0, mask) {
		binary.LittleEndian.PutUint32(buf[rank*positionSize:], uint32(len(buf)))
		rank++
		if p := objects[slot]; p != nil {
			buf = p.appendRecord(buf, b.base)
		} else {
			buf = append(buf, b.record(slot)...)
		}
	}
	b.mask = mask
	if b.data != string(buf) { // it is the same after a read
		b.data = string(buf)
	}
	return buf
}

// The forms of a packed cursor, in the lowest bits of its group.
const (
	plainCursor    = iota
	settledCursor  // with Cursor.Settled
	inflightCursor // in the encoding of the log
	cursorForms
)

func (p *Partition) appendRecord(b []byte, base int64) []byte {
	b = appendVarints(b, int64(p.Queue.ID), int64(len(p.Name)))
	b = append(b, p.Name...)
	deadLetters := int64(p.DeadLetters) << 1
	if p.RetentionBlocked {
		deadLetters |= 1
	}
	p.Oldest = max(p.Oldest, p.Created)
	b = appendVarints(b, p.Created-base, p.LastPush-p.Created, p.LastUse-p.Created, p.Oldest-p.Created,
		int64(p.Start), int64(p.End-p.Start), deadLetters,
		int64(len(p.Runs())), int64(len(p.Cold())), int64(p.Cursors.len()))
	b = appendTimedID(b, p.UUID, p.Created)
	b = p.appendRuns(b, p.Runs())
	b = p.appendRuns(b, p.Cold())
	for cur := range p.Cursors.All() {
		b = p.appendCursor(b, cur)
	}
	return b
}

func (p *Partition) appendRuns(b []byte, runs index.Runs) []byte {
	next := p.Start
	for i := range runs {
		r := &runs[i]
		b = appendVarints(b, int64(r.File), int64(r.First-next), int64(r.Last-r.First), int64(r.PayloadFrom-r.First),
			int64(r.Pos), int64(r.Size), int64(r.Bytes), p.LastPush-r.LastTime)
		next = r.Last + 1
	}
	return b
}

func (p *Partition) appendCursor(b []byte, c *Cursor) []byte {
	if c.Inflight != nil {
		var e codec.Encoder
		c.encode(&e)
		return append(appendVarints(b, inflightCursor, int64(len(e.Buf))), e.Buf...)
	}
	form := int64(settledCursor)
	if c.Settled.IsZero() {
		form = plainCursor
	}
	b = appendVarints(b, int64(c.Group)*cursorForms+form, int64(p.End-c.Committed), p.LastUse-c.LastDelivery,
		int64(p.End-c.SettledFrom), int64(p.End-c.SettledTo))
	if form == settledCursor {
		b = appendTimedID(b, c.Settled, c.LastDelivery)
	}
	return b
}

func appendVarints(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// idTimeSize is the size of the milliseconds with which a UUIDv7 begins.
const idTimeSize = 6

// appendTimedID appends any id, and takes less space for a UUIDv7 that was made near a time.
func appendTimedID(b []byte, id queend.ID, near int64) []byte {
	made := int64(binary.BigEndian.Uint64(id[:]) >> 16)
	return append(binary.AppendVarint(b, made-near/Millisecond), id[idTimeSize:]...)
}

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
	p.Queue = t.queue(queend.QueueID(r.number()))
	p.Name = r.text(int(r.number()))
	p.Created = page.records.base + r.number()
	p.LastPush = p.Created + r.number()
	p.LastUse = p.Created + r.number()
	p.Oldest = p.Created + r.number()
	p.Start = r.offset()
	p.End = p.Start + r.offset()
	p.Flushed = p.End
	deadLetters := r.number()
	p.DeadLetters, p.RetentionBlocked = int32(deadLetters>>1), deadLetters&1 != 0
	runs, coldRuns, cursors := int(r.number()), int(r.number()), int(r.number())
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
	return p
}

// recordReader reads what this process has written, so unlike codec.Decoder it has no errors.
type recordReader struct {
	data string
	at   int
}

func (r *recordReader) number() int64 {
	var n uint64
	for at, shift := r.at, uint(0); ; shift += 7 {
		b := r.data[at]
		at++
		n |= uint64(b&0x7f) << (shift % 64)
		if b < 0x80 {
			r.at = at
			return int64(n>>1) ^ -int64(n&1)
		}
	}
}

func (r *recordReader) offset() queend.Offset { return queend.Offset(r.number()) }

func (r *recordReader) text(size int) string {
	r.at += size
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
	head := uint64(r.number())
	*c = Cursor{Group: queend.GroupID(head / cursorForms)}
	if head%cursorForms == inflightCursor {
		c.decode(&codec.Decoder{Buf: []byte(r.text(int(r.number())))})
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
