package state

import (
	"encoding/binary"
	"math/bits"

	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// recordBlock holds the records of a page's packed partitions. Checkpoints copy it, so it is part of the data format:
//
//	block:  | the position of each record, u32 | records |
//	record: | queue | name length | name | created | last push | last use | oldest | first | start | end |
//	        | dead letters, blocked | number of runs | of cold runs | of cursors | id | runs | cold runs | cursors |
//	run:    | file | first | last | payload from | position | size | bytes | last time |
//	cursor: | group, form | committed | last delivery | settled from | settled to | id, if settledCursor |
//	    or  | group and form, negated | completed from | completed end | and the rest as above |
//	    or  | inflightCursor | length | the cursor as in the log |
//	id:     | millisecond | 10 bytes |
//
// Numbers in a record are signed varints. Times and offsets are differences from a field that is usually close.
// first is left out if it is 0, and is otherwise negated, which tells it from start.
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

// wellFormed reports whether there are records, and their positions are in order and within the block.
func (b *recordBlock) wellFormed() bool {
	count := bits.OnesCount64(b.mask)
	end := uint32(count * positionSize)
	if count == 0 || len(b.data) < int(end) {
		return false
	}
	for rank := range count {
		if b.position(rank) < end {
			return false
		}
		end = b.position(rank)
	}
	return end <= uint32(len(b.data))
}

// rewrite makes the block hold the partitions of a mask. It encodes those that have an object, and copies the others.
// It returns buf for the next call.
func (b *recordBlock) rewrite(buf []byte, mask uint64, objects *[PageSize]*Partition) []byte {
	buf = assemble(buf, mask, func(buf []byte, slot queend.PartitionID) []byte {
		if p := objects[slot]; p != nil {
			return p.appendRecord(buf, b.base)
		}
		return append(buf, b.record(slot)...)
	})
	b.mask = mask
	if b.data != string(buf) { // a partition that was only read gives the same record
		b.data = string(buf)
	}
	return buf
}

// overlay makes the block hold the records of a later one, and those of its own in a mask that the later one lacks. If
// there are any such, both must have the same base. It returns buf for the next call.
func (b *recordBlock) overlay(buf []byte, mask uint64, later *recordBlock) []byte {
	if mask&^later.mask == 0 {
		*b = *later
		return buf
	}
	mask |= later.mask
	buf = assemble(buf, mask, func(buf []byte, slot queend.PartitionID) []byte {
		if later.mask&(1<<slot) != 0 {
			return append(buf, later.record(slot)...)
		}
		return append(buf, b.record(slot)...)
	})
	b.mask, b.data = mask, string(buf)
	return buf
}

// assemble overwrites buf with the data of a block.
func assemble(buf []byte, mask uint64, appendRecord func(buf []byte, slot queend.PartitionID) []byte) []byte {
	buf = append(buf[:0], make([]byte, bits.OnesCount64(mask)*positionSize)...)
	rank := 0
	for slot := range InPage(0, mask) {
		binary.LittleEndian.PutUint32(buf[rank*positionSize:], uint32(len(buf)))
		rank++
		buf = appendRecord(buf, slot)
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
	b = appendVarints(b, p.Created-base, p.LastPush-p.Created, p.LastUse-p.Created, max(p.Oldest, p.Created)-p.Created)
	if p.First > 0 {
		b = appendVarints(b, -int64(p.First))
	}
	b = appendVarints(b, int64(p.Start-p.First), int64(p.End-p.Start), deadLetters,
		int64(len(p.Runs())), int64(len(p.Cold())), int64(p.Cursors.Len()))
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
	head := int64(c.Group)*cursorForms + form
	if c.Completed == (OffsetRange{}) {
		b = appendVarints(b, head)
	} else {
		b = appendVarints(b, -head, int64(c.Completed.From-p.First), int64(p.End-c.Completed.End))
	}
	b = appendVarints(b, int64(p.End-c.Committed), p.LastUse-c.LastDelivery,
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
