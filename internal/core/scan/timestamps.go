package scan

import (
	"queend"
	"queend/internal/core/state"
)

// Memory has the timestamp of every message in a tail, but of a run only the last. These functions bound and
// estimate the timestamp of a retained message from that, so that a listing need not read every partition.

// TimestampBounds returns the earliest and the latest timestamp that a message can have. They are
// equal if memory has it.
func TimestampBounds(p *state.Partition, off queend.Offset) (earliest, latest int64) {
	if off == p.End-1 {
		return p.LastPush, p.LastPush
	}
	if p.InTail(off) {
		at := p.Tail.TimeAt(off)
		return at, at
	}
	runs := p.Runs()
	switch i := runs.At(off); {
	case off == runs[i].Last:
		return runs[i].LastTime, runs[i].LastTime
	case i == 0:
		return p.Created, runs[i].LastTime // the first push usually creates the partition
	default:
		return runs[i-1].LastTime, runs[i].LastTime
	}
}

// EstimateTimestamp interpolates between the bounds of a message's timestamp.
func EstimateTimestamp(p *state.Partition, off queend.Offset) (at int64, exact bool) {
	earliest, latest := TimestampBounds(p, off)
	if earliest == latest {
		return latest, true
	}
	runs := p.Runs()
	i, from := runs.At(off), queend.Offset(0)
	if i > 0 {
		from = runs[i-1].Last
	}
	return earliest + int64(float64(latest-earliest)*float64(off-from)/float64(runs[i].Last-from)), false
}
