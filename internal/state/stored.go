package state

import (
	"slices"

	"queend"
	"queend/index"
)

// StoredRuns lists the runs from which the messages of a partition are read: the cold ones, and then the local ones
// that reach further (OS23). The first of those may overlap the cold runs, and need not have the payloads of that part.
type StoredRuns struct{ cold, local index.Runs }

// Stored returns the runs of the partition, wherever they are. The result is valid until the next event.
func (p *Partition) Stored() StoredRuns {
	cold, local := p.Cold(), p.Runs()
	if len(cold) > 0 {
		local = local[local.At(cold[len(cold)-1].Last+1):]
	}
	return StoredRuns{cold, local}
}

// Len counts the runs.
func (s StoredRuns) Len() int { return len(s.cold) + len(s.local) }

// Get returns the run with an index.
func (s StoredRuns) Get(i int) *index.Run {
	if i < len(s.cold) {
		return &s.cold[i]
	}
	return &s.local[i-len(s.cold)]
}

// At returns the index of the first run that ends at or after off, or Len.
func (s StoredRuns) At(off queend.Offset) int {
	if i := s.cold.At(off); i < len(s.cold) {
		return i
	}
	return len(s.cold) + s.local.At(off)
}

// SinceTime returns the index of the first run whose last message is not older than t, or Len.
func (s StoredRuns) SinceTime(t int64) int {
	if i := s.cold.SinceTime(t); i < len(s.cold) {
		return i
	}
	return len(s.cold) + s.local.SinceTime(t)
}

// Overlapping returns a copy of the runs that hold offsets in [from, to].
func (s StoredRuns) Overlapping(from, to queend.Offset) index.Runs {
	return slices.Concat(s.cold.Overlapping(from, to), s.local.Overlapping(from, to))
}

// BytesFrom estimates the stored size of the messages from an offset on. Memory knows only the sizes of
// whole runs, so a part of one counts by its share of the messages.
func (p *Partition) BytesFrom(from queend.Offset) (n int64) {
	runs := p.Stored()
	i := runs.At(from)
	if cold := runs.cold; i < len(cold)/2 { // it is shorter to subtract what comes before
		r := &cold[i]
		n = p.ColdBytes() - bytesOf(cold[:i]) - int64(float64(r.Bytes)*float64(max(from-r.First, 0))/float64(r.Last+1-r.First))
		i, from = len(cold), p.LocalStart()
	}
	for ; i < runs.Len(); i++ {
		r := runs.Get(i)
		first := r.First
		if i > 0 && i == len(runs.cold) { // a merge may have dropped the payloads of its cold part
			first = r.PayloadFrom
		}
		n += int64(float64(r.Bytes) * float64(r.Last+1-max(from, r.First)) / float64(r.Last+1-first))
		from = r.Last + 1
	}
	return n + p.CurrentTail().BytesFrom(from)
}

// LocalBytes estimates the size of the messages in [from, end) in segment files, which must have their payloads.
func (p *Partition) LocalBytes(from, end queend.Offset) (n int64) {
	for _, r := range p.Runs().Overlapping(from, end-1) {
		n += int64(float64(r.Bytes) * float64(min(end, r.Last+1)-max(from, r.First)) / float64(r.Last+1-r.PayloadFrom))
	}
	return n
}

// Memory has the timestamp of every message in a tail, but of a run only the last. These methods bound and
// estimate the timestamp of a retained message from that, so that a listing need not read every partition.

// TimestampBounds returns the earliest and the latest timestamp that a message can have. They are
// equal if memory has it.
func (p *Partition) TimestampBounds(off queend.Offset) (earliest, latest int64) {
	if off == p.End-1 {
		return p.LastPush, p.LastPush
	}
	if p.InTail(off) {
		at := p.Tail.TimeAt(off)
		return at, at
	}
	runs := p.Stored()
	i := runs.At(off)
	switch r := runs.Get(i); {
	case off == r.Last:
		return r.LastTime, r.LastTime
	case i == 0:
		return p.Created, r.LastTime // the first push usually creates the partition
	default:
		return runs.Get(i - 1).LastTime, r.LastTime
	}
}

// EstimateTimestamp interpolates between the bounds of a message's timestamp.
func (p *Partition) EstimateTimestamp(off queend.Offset) (at int64, exact bool) {
	earliest, latest := p.TimestampBounds(off)
	if earliest == latest {
		return latest, true
	}
	runs := p.Stored()
	i, from := runs.At(off), queend.Offset(0)
	if i > 0 {
		from = runs.Get(i - 1).Last
	}
	return earliest + int64(float64(latest-earliest)*float64(off-from)/float64(runs.Get(i).Last-from)), false
}
