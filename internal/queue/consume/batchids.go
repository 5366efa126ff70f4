package consume

import (
	"slices"

	"queend"
	"queend/segment"
)

// batchIDs caches the transaction ids of a leased batch, so that its acks need not read from disk
// again. The id at an offset never changes, so an entry stays correct whatever happens to the
// lease.
type batchIDs struct {
	from   queend.Offset // the offset of the first message
	oldest int64         // the timestamp of the first message, which is the oldest
	text   []byte        // all ids, concatenated
	ends   []uint32      // where each id ends in text
	// offsets are those of a batch with gaps, whose ids are not known. They are nil if it has none.
	offsets []queend.Offset
	lease   queend.ID     // under which those gaps are done
	end     queend.Offset // the offset after the last message
	// slots is a hash table with linear probing. A slot holds an id's index plus one, and lower
	// indexes were inserted first.
	slots []uint32

	// The memory for a single UUID.
	smallText  [36]byte
	smallTable [5]uint32
}

// cursorKey identifies a cursor. Ids are never reused, so a stale key is harmless.
type cursorKey struct {
	partition queend.PartitionID
	group     queend.GroupID
}

// batchIDBytes bounds the cache of batchIDs. On a miss, the store is searched.
const batchIDBytes = 16 << 20

// batchIDsOf copies the ids of one or more messages. It returns nil if they exceed the cache.
func batchIDsOf(messages []Delivered) *batchIDs {
	size := 0
	for i := range messages {
		size += len(messages[i].TxnID)
	}
	if size > batchIDBytes {
		return nil
	}
	slots := 4
	for slots < 2*len(messages) {
		slots *= 2
	}
	b := &batchIDs{from: messages[0].Offset, end: messages[len(messages)-1].Offset + 1, oldest: messages[0].Time}
	both := slices.Grow(b.smallTable[:0], len(messages)+slots)[:len(messages)+slots]
	b.text, b.ends, b.slots = slices.Grow(b.smallText[:0], size), both[:0:len(messages)], both[len(messages):]
	hasGaps := int64(b.end-b.from) > int64(len(messages))
	for i := range messages {
		if hasGaps {
			b.offsets = append(b.offsets, messages[i].Offset)
		}
		txn := messages[i].TxnID
		b.text = append(b.text, txn...)
		b.ends = append(b.ends, uint32(len(b.text)))
		at := segment.Hash(txn) & uint64(slots-1)
		for b.slots[at] != 0 {
			at = (at + 1) & uint64(slots-1)
		}
		b.slots[at] = uint32(i) + 1
	}
	return b
}

// size estimates b's memory in bytes.
func (b *batchIDs) size() int {
	return 192 + cap(b.text) + 8*cap(b.offsets) + 4*(cap(b.ends)+cap(b.slots))
}

// covers reports whether b spans all offsets in [lo, hi] and none is older than since.
func (b *batchIDs) covers(since int64, lo, hi queend.Offset) bool {
	return b != nil && since <= b.oldest && lo >= b.from && hi < b.end
}

// find returns the lowest offset of txn in [lo, hi], which b must cover.
func (b *batchIDs) find(txn []byte, lo, hi queend.Offset) (queend.Offset, bool) {
	mask := uint64(len(b.slots) - 1)
	for at := segment.Hash(txn) & mask; b.slots[at] != 0; at = (at + 1) & mask {
		i := b.slots[at] - 1
		off := b.from + queend.Offset(i)
		if b.offsets != nil {
			off = b.offsets[i]
		}
		if off >= lo && off <= hi && string(b.id(i)) == string(txn) {
			return off, true
		}
	}
	return queend.NoOffset, false
}

func (b *batchIDs) id(i uint32) []byte {
	var from uint32
	if i > 0 {
		from = b.ends[i-1]
	}
	return b.text[from:b.ends[i]]
}

// cacheBatchIDs caches the ids that a pop has leased. Receipts and the handles of jobs have offsets, and need none.
func (p *popPlan) cacheBatchIDs() {
	if p.result.LeaseID.IsZero() || p.req.Receive != nil {
		return
	}
	rest := p.result.Messages
	for i := range p.result.giveBack {
		c := &p.result.giveBack[i]
		own := rest[:c.messages]
		rest = rest[c.messages:]
		if c.jobs != nil {
			continue
		}
		if ids := batchIDsOf(own); ids != nil {
			ids.lease = p.result.LeaseID
			p.svc.Batches.Put(cursorKey{c.partition.ID, c.group.ID}, ids, ids.size())
		}
	}
}
