package store

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/segment"
)

// FindLast returns the highest offset in [lo, hi] whose message has a transaction id. The dedup index answers for the
// window that ends at now, if it covers the queue.
func (l *IDLookup) FindLast(p *state.Partition, txn []byte, now int64, lo, hi queend.Offset) (m Match, ready bool) {
	if window := p.Queue.Options.DedupWindowSeconds * state.Second; window > 0 {
		hash, since := segment.Hash(txn), now-window
		m, ready = highest(lo, hi, func(lo queend.Offset) (Match, bool) {
			return l.FindNew(p, txn, hash, since, lo, hi)
		})
		if !ready || m.Found || since <= p.Created {
			return m, ready
		}
		if runs := p.Runs(); runs.SinceTime(since) < len(runs) {
			hi = min(hi, runs[runs.SinceTime(since)].Last)
		}
	}
	return highest(lo, hi, func(lo queend.Offset) (Match, bool) { return l.Find(p, txn, state.BeforeAll, lo, hi) })
}

// FindAll returns the messages in [lo, hi] with a transaction id, in order. It reads no object.
func (l *IDLookup) FindAll(p *state.Partition, txn []byte, lo, hi queend.Offset) (all []Match, ready bool) {
	w := want(txn, segment.Hash(txn), state.BeforeAll)
	w.wantsAll = true
	_, ready = l.search(p, &w, lo, hi, nil)
	slices.SortFunc(w.all, func(a, b Match) int { return cmp.Compare(a.Offset, b.Offset) })
	return slices.Compact(w.all), ready
}

// highest finds the last match with a search for the first. An id is seldom repeated, but it may be very often, so a
// binary search begins with the second match.
func highest(lo, hi queend.Offset, firstFrom func(queend.Offset) (Match, bool)) (last Match, ready bool) {
	for from, found := lo, 0; from <= hi; {
		m, ready := firstFrom(from)
		switch {
		case !ready:
			return Match{}, false
		case m.Found:
			last, lo, found = m, m.Offset+1, found+1
		default:
			hi = from - 1
		}
		from = lo
		if found > 1 && lo < hi {
			from += (hi - lo) / 2
		}
	}
	return last, true
}

// TxnAt returns the transaction id of a retained message, without reading its payload.
func (l *IDLookup) TxnAt(p *state.Partition, off queend.Offset) (txn []byte, ready bool) {
	if p.InTail(off) {
		return p.Tail.Message(off).TxnID, true
	}
	runs := p.Stored()
	ids, i, ready := l.chunk(p, runs.Get(runs.At(off)), off)
	if !ready {
		return nil, false
	}
	return ids.TxnID(i), true
}

// DeadLetters finds those of a partition with a transaction id, the oldest first, in the internal partition.
func (l *IDLookup) DeadLetters(p *state.Partition, txn []byte) (found []*state.DeadLetter, ready bool) {
	internal := p.Queue.DeadLetterPartition
	if internal == nil || p.DeadLetters == 0 {
		return nil, true
	}
	add := func(m Match) (exists bool) {
		dl := l.store.state.DeadLetters[m.ID]
		if dl != nil && dl.Partition == p.ID {
			found = append(found, dl)
		}
		return dl != nil
	}
	for lo := internal.Start; ; {
		m, ready := l.Find(internal, txn, 0, lo, internal.End-1)
		if !ready || !m.Found {
			return nil, ready
		}
		if !add(m) { // an id that is replaced whenever it fails leaves many deleted ones
			lo = p.Queue.DeadLetters.NextStored(m.Offset+1, internal.End)
			continue
		}
		rest, ready := l.FindAll(internal, txn, m.Offset+1, internal.End-1)
		if !ready {
			return nil, false
		}
		for _, m := range rest {
			add(m)
		}
		return found, true
	}
}
