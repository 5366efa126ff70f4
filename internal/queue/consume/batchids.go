package consume

import (
	"math/bits"

	"queend"
	"queend/dedup"
	"queend/segment"
)

// leaseIDs caches the transaction ids that a pop has leased from ordered partitions, so that its acks need not read
// from disk again. The id at an offset never changes, so an entry stays correct whatever happens to the lease.
type leaseIDs struct {
	batches []batchIDs
	bytes   int // an estimate of its memory
}

// batchIDs is the part of leaseIDs for one partition.
type batchIDs struct {
	partition queend.PartitionID
	uuid      queend.ID
	from, end queend.Offset // of the first message, and after the last
	oldest    int64         // the timestamp of the first message, which is the oldest
	text      []byte        // all ids, concatenated
	ends      []uint32      // where each id ends in text
	// offsets are those of a batch with gaps, which are done. They are nil if it has none.
	offsets []queend.Offset
	// slots is a hash table with linear probing. A slot holds an id's index plus one, and lower
	// indexes were inserted first. It is empty if there is only one id.
	slots []uint32
}

// cursorKey identifies a cursor. Ids are never reused, so a stale key is harmless.
type cursorKey struct {
	partition queend.PartitionID
	group     queend.GroupID
}

const (
	// batchIDBytes bounds the cache of leaseIDs. On a miss, the store is searched.
	batchIDBytes = 16 << 20
	// batchBytes is the size of a batchIDs.
	batchBytes = 144
)

// leaseIDsOf copies the ids of a pop's messages. It returns nil if all are jobs, or if the ids exceed the cache.
func leaseIDsOf(res *PopResult) *leaseIDs {
	textBytes, numbers := 0, 0
	for _, messages := range res.orderedBatches {
		numbers += len(messages) + slotsFor(len(messages))
		for i := range messages {
			textBytes += len(messages[i].TxnID)
		}
	}
	if numbers == 0 || textBytes > batchIDBytes {
		return nil
	}
	l := &leaseIDs{batches: make([]batchIDs, 0, len(res.giveBack))}
	l.bytes = (1+len(res.giveBack))*batchBytes + textBytes + 4*numbers
	text, table := make([]byte, 0, textBytes), make([]uint32, numbers)
	for partition, messages := range res.orderedBatches {
		n, slots := len(messages), slotsFor(len(messages))
		b := batchIDs{partition: partition, text: text, ends: table[:0], slots: table[n:][:slots]}
		b.fill(messages)
		l.batches = append(l.batches, b)
		text, table = b.text[len(b.text):], table[n+slots:]
		l.bytes += 8 * cap(b.offsets)
	}
	return l
}

// orderedBatches yields the messages of each ordered partition.
func (res *PopResult) orderedBatches(yield func(queend.PartitionID, []Delivered) bool) {
	rest := res.Messages
	for i := range res.giveBack {
		c := &res.giveBack[i]
		if c.jobs == nil && !yield(c.partition.ID, rest[:c.messages]) {
			return
		}
		rest = rest[c.messages:]
	}
}

// slotsFor returns the size of a hash table that n ids fill at most half.
func slotsFor(n int) int {
	if n == 1 {
		return 0
	}
	return 2 << bits.Len(uint(n-1))
}

// fill stores one or more messages in the memory that b has been given.
func (b *batchIDs) fill(messages []Delivered) {
	first := &messages[0]
	b.uuid, b.from, b.end, b.oldest = first.PartitionUUID, first.Offset, messages[len(messages)-1].Offset+1, first.Time
	hasGaps := int64(b.end-b.from) > int64(len(messages))
	for i := range messages {
		if hasGaps {
			b.offsets = append(b.offsets, messages[i].Offset)
		}
		b.text = append(b.text, messages[i].TxnID...)
		b.ends = append(b.ends, uint32(len(b.text)))
		if len(b.slots) == 0 {
			return
		}
		mask := uint64(len(b.slots) - 1)
		at := segment.Hash(messages[i].TxnID) & mask
		for b.slots[at] != 0 {
			at = (at + 1) & mask
		}
		b.slots[at] = uint32(i) + 1
	}
}

// leaseSearch finds the batches of leases for one request. Each search begins where the last ended, because most
// requests have one lease, and keep the order of the pop.
type leaseSearch struct {
	cache   *dedup.Cache[queend.ID, *leaseIDs]
	lease   queend.ID
	batches []batchIDs
	at      int
}

// find returns the cached batch that a lease has on a partition, or nil.
func (s *leaseSearch) find(lease, partition queend.ID) *batchIDs {
	if lease != s.lease {
		s.lease, s.batches, s.at = lease, nil, 0
		if ids, found := s.cache.Get(lease); found {
			s.batches = ids.batches
		}
	}
	for range s.batches {
		if b := &s.batches[s.at]; b.uuid == partition {
			return b
		}
		s.at++
		if s.at == len(s.batches) {
			s.at = 0
		}
	}
	return nil
}

// covers reports whether b spans all offsets in [lo, hi] and none is older than since.
func (b *batchIDs) covers(since int64, lo, hi queend.Offset) bool {
	return b != nil && since <= b.oldest && lo >= b.from && hi < b.end
}

// find returns the lowest offset of txn in [lo, hi], which b must cover.
func (b *batchIDs) find(txn []byte, lo, hi queend.Offset) (queend.Offset, bool) {
	if len(b.slots) == 0 {
		if lo <= hi && string(b.text) == string(txn) {
			return b.from, true
		}
		return queend.NoOffset, false
	}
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
	if ids := leaseIDsOf(&p.result); ids != nil {
		p.svc.Batches.Put(p.result.LeaseID, ids, ids.bytes)
	}
}
