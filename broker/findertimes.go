package broker

import (
	"slices"

	"queend"
	"queend/index"
	"queend/segment"
)

// firstInRun finds the first message of a run stamped at or after a time, by
// halving: stamps rise with offsets. It is Last+1 when there is none.
func firstInRun(r *segment.Reader, n *need, at int64) (queend.Offset, error) {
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
func (f *finder) firstAt(p *partition, t int64) (off queend.Offset, ready bool) {
	i := max(p.runs().SinceTime(t), p.runs().At(p.start))
	if i < len(p.runs()) {
		off, ready = f.firstIn(p, &p.runs()[i], t)
		return max(off, p.start), ready
	}
	return max(p.inMemory().firstAt(t), p.start), true
}

// firstIn is firstAt within the run that has the answer.
func (f *finder) firstIn(p *partition, r *index.Run, t int64) (queend.Offset, bool) {
	if f == nil {
		return 0, false
	}
	if r.First == r.Last { // the run ends at or after t
		return r.First, true
	}
	key := timeKey{keyOf(r, 0, 0), t}
	if off, ok := f.times[key]; ok {
		return off, true
	}
	if part, ok := f.b.storage.ids.get(keyOf(r, partFilter, 0)); ok && part.(*segment.Filter).FirstTime >= t {
		return r.First, true
	}
	if _, ok := f.timing[key]; !ok {
		if f.timing == nil {
			f.timing = map[timeKey]need{}
		}
		f.timing[key] = f.need(p, r, key.run)
	}
	return 0, false
}

// timeAt returns the stamp of the message at off, which must be retained.
func (f *finder) timeAt(p *partition, off queend.Offset) (t int64, ready bool) {
	if off >= p.tailFrom() {
		return p.tail.timeAt(off), true
	}
	r := &p.runs()[p.runs().At(off)]
	switch {
	case off == r.Last:
		return r.LastTime, true
	case f != nil && r.Last-r.First < fewIDs:
		return f.stampInShortRun(p, r, off)
	}
	ids, i, ok := f.chunk(p, r, off)
	if !ok {
		return 0, false
	}
	return ids.Time(i), true
}

// stampInShortRun is timeAt without the cache of ids, which a listing of a million small
// partitions would fill with entries that are used once.
func (f *finder) stampInShortRun(p *partition, r *index.Run, off queend.Offset) (t int64, ready bool) {
	at := place{p.id, off}
	if t, ready = f.stamps[at]; !ready {
		if f.stamping == nil {
			f.stamping = map[place]need{}
		}
		f.stamping[at] = f.need(p, r, keyOf(r, 0, 0))
	}
	return t, ready
}

// stampOf is the stamp of a retained message, microseconds.
func (b *Broker) stampOf(f *finder, p *partition, off queend.Offset) (at int64, ready bool) {
	switch {
	case off == p.end-1:
		return p.lastTime, true
	case off >= p.flushed:
		return p.timeInTail(off)
	}
	return f.timeAt(p, off)
}
