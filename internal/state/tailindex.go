package state

import (
	"queend"
	"queend/dedup"
	"queend/internal/disk/codec"
	"queend/segment"
)

// IndexStep is how many ids are indexed in one hold of the lock. Indexing is most of the cost of
// applying a push, so for a larger push the timer loop does it in steps. A lookup in such a
// partition completes its index first.
const IndexStep = 16384

// indexID adds the transaction id of an encoded message to TailIDs.
func (s *State) indexID(p *Partition, off queend.Offset, message []byte) {
	var text [36]byte
	txn := codec.TxnOf(message, text[:0])
	s.TailIDs.Add(off, dedup.Hash(p.ID, segment.Hash(txn)))
	if place, ok := segment.Place(txn); ok {
		p.Tail.MaxKey = max(p.Tail.MaxKey, place)
	}
}

// indexed reports whether TailIDs and MaxKey cover every message of a tail, which may be nil.
func (t *Tail) indexed() bool { return t == nil || max(t.indexFrom, t.From) >= t.indexEnd }

// indexLater defers indexing the last n messages of a partition.
func (s *State) indexLater(p *Partition, n int) {
	if p.Tail.indexed() {
		p.Tail.indexFrom = p.End - queend.Offset(n)
		s.unindexed = append(s.unindexed, p)
	}
	p.Tail.indexEnd = p.End
}

// IndexTail indexes about n more messages.
func (s *State) IndexTail(p *Partition, n int) {
	for t := p.Tail; n > 0 && !t.indexed(); {
		next := t.pieces[t.pieceOf(max(t.indexFrom, t.From))]
		t.indexFrom = next.first
		for d := (codec.Decoder{Buf: next.raw}); len(d.Buf) > 0; n-- {
			s.indexID(p, t.indexFrom, codec.SkipMessage(&d))
			t.indexFrom++
		}
	}
}

// IndexPending reports whether AdvanceIndex has work to do.
func (s *State) IndexPending() bool { return len(s.unindexed) > 0 }

// AdvanceIndex does one step of the deferred indexing, and reports whether any is left.
func (s *State) AdvanceIndex() (more bool) {
	if !s.IndexPending() {
		return false
	}
	p := s.unindexed[0]
	s.IndexTail(p, IndexStep)
	if p.Tail.indexed() {
		s.unindexed[0], s.unindexed = nil, s.unindexed[1:]
	}
	return s.IndexPending()
}
