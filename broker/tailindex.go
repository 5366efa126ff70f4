package broker

import (
	"queend"
	"queend/dedup"
	"queend/segment"
)

// indexStep is how many ids of a tail are indexed in one hold of the lock. Indexing is most
// of what applying a push costs, so the timer loop does it for a record with more messages
// than that. A lookup in such a partition completes its index first.
const indexStep = 16384

// indexID makes the id of an encoded message of the tail findable.
func (s *state) indexID(p *partition, off queend.Offset, message []byte) {
	var text [36]byte
	txn := txnOf(message, text[:0])
	s.tailIDs.Add(off, dedup.Hash(p.id, segment.Hash(txn)))
	if place, ok := segment.Place(txn); ok {
		p.tail.maxKey = max(p.tail.maxKey, place)
	}
}

// indexed reports whether fresh and top cover every message of a tail, which may be nil.
func (t *tail) indexed() bool { return t == nil || max(t.indexFrom, t.from) >= t.indexEnd }

// indexLater notes that the last n messages of a partition were not indexed.
func (s *state) indexLater(p *partition, n int) {
	if p.tail.indexed() {
		p.tail.indexFrom = p.end - queend.Offset(n)
		s.unindexed = append(s.unindexed, p)
	}
	p.tail.indexEnd = p.end
}

// indexTail indexes about n more messages.
func (s *state) indexTail(p *partition, n int) {
	for t := p.tail; n > 0 && !t.indexed(); {
		next := t.pieces[t.pieceOf(max(t.indexFrom, t.from))]
		t.indexFrom = next.first
		for d := (decoder{buf: next.raw}); len(d.buf) > 0; n-- {
			s.indexID(p, t.indexFrom, skipMessage(&d))
			t.indexFrom++
		}
	}
}

// indexPending reports whether advanceIndex has work to do.
func (s *state) indexPending() bool { return len(s.unindexed) > 0 }

// advanceIndex does one step of the deferred indexing, and reports whether any is left.
func (s *state) advanceIndex() (more bool) {
	if !s.indexPending() {
		return false
	}
	p := s.unindexed[0]
	if s.indexTail(p, indexStep); p.tail.indexed() {
		s.unindexed[0], s.unindexed = nil, s.unindexed[1:]
	}
	return s.indexPending()
}
