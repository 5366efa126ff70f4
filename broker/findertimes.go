package broker

import (
	"slices"

	"queend"
	"queend/index"
	"queend/segment"
)

// firstInRun finds the first message of a run stamped at or after a time, by
// halving: stamps rise with offsets. It is Last+1 when there is none.
func firstInRun(r *segment.Reader, n *runRead, at int64) (queend.Offset, error) {
	e := entryOf(n.queue, n.owner, &n.run)
	lo, hi := n.run.First, n.run.Last+1 // the answer is in [lo, hi]
	for lo < hi {
		err := r.Stamps(e, lo+(hi-lo)/2, func(first queend.Offset, times []int64) {
			switch i, _ := slices.BinarySearch(times, at); i {
			case len(times):
				lo = max(lo, first+queend.Offset(i))
			case 0:
				hi = min(hi, first)
			default:
				lo, hi = first+queend.Offset(i), first+queend.Offset(i)
			}
		})
		if err != nil {
			return 0, err
		}
	}
	return lo, nil
}

// firstAt finds the first retained offset stamped at or after t, p.end when
// there is none.
func (l *idLookup) firstAt(p *partition, t int64) (off queend.Offset, ready bool) {
	i := max(p.runs().SinceTime(t), p.runs().At(p.start))
	if i < len(p.runs()) {
		off, ready = l.firstIn(p, &p.runs()[i], t)
		return max(off, p.start), ready
	}
	return max(p.currentTail().firstAt(t), p.start), true
}

// firstIn is firstAt within the run that has the answer.
func (l *idLookup) firstIn(p *partition, r *index.Run, t int64) (queend.Offset, bool) {
	if l == nil {
		return 0, false
	}
	if r.First == r.Last { // the run ends at or after t
		return r.First, true
	}
	key := timeKey{keyOf(r, 0, 0), t}
	if off, ok := l.times[key]; ok {
		return off, true
	}
	if part, ok := l.store.ids.get(keyOf(r, partFilter, 0)); ok && part.(*segment.Filter).FirstTime >= t {
		return r.First, true
	}
	if _, ok := l.timeReads[key]; !ok {
		if l.timeReads == nil {
			l.timeReads = map[timeKey]runRead{}
		}
		l.timeReads[key] = l.newRead(p, r, key.run)
	}
	return 0, false
}

// timeAt returns the stamp of the message at off, which must be retained.
func (l *idLookup) timeAt(p *partition, off queend.Offset) (t int64, ready bool) {
	if off >= p.tailFrom() {
		return p.tail.timeAt(off), true
	}
	r := &p.runs()[p.runs().At(off)]
	switch {
	case off == r.Last:
		return r.LastTime, true
	case l != nil && r.Last-r.First < fewIDs:
		return l.timestampInShortRun(p, r, off)
	}
	ids, i, ok := l.chunk(p, r, off)
	if !ok {
		return 0, false
	}
	return ids.Time(i), true
}

// timestampInShortRun is timeAt without the cache of ids, which a listing of a million small
// partitions would fill with entries that are used once.
func (l *idLookup) timestampInShortRun(p *partition, r *index.Run, off queend.Offset) (t int64, ready bool) {
	at := address{p.id, off}
	if t, ready = l.timestamps[at]; !ready {
		if l.timestampReads == nil {
			l.timestampReads = map[address]runRead{}
		}
		l.timestampReads[at] = l.newRead(p, r, keyOf(r, 0, 0))
	}
	return t, ready
}

// timestampOf is the stamp of a retained message, microseconds.
func (s *storage) timestampOf(lookup *idLookup, p *partition, off queend.Offset) (at int64, ready bool) {
	switch {
	case off == p.end-1:
		return p.lastPush, true
	case off >= p.flushed:
		return p.timeInTail(off)
	}
	return lookup.timeAt(p, off)
}
