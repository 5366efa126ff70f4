package outcome

import (
	"encoding/binary"
	"iter"

	"queend"
	"queend/internal/state"
)

func rangeEntry(kind Kind, p queend.PartitionID, from, end queend.Offset) Entry {
	return Entry{Kind: kind, Job: Job{At: state.Address{Partition: p, Offset: from}}, End: end}
}

// maxGap is how many offsets a range may leave out in one place. Acks out of order and filters then need fewer
// entries, while a search still meets few that do not have its offset.
const maxGap = 3

// Ranges yields the consecutive offsets of an entry for a range. Each of its gaps is stored as two numbers: how many
// offsets precede it since the last, and how many it leaves out.
func (x *Entry) Ranges() iter.Seq[state.OffsetRange] {
	return func(yield func(state.OffsetRange) bool) {
		from := x.At.Offset
		for rest := x.gaps; len(rest) > 0; {
			length, n := binary.Uvarint(rest)
			if n <= 0 || n == len(rest) || !yield(state.OffsetRange{From: from, End: from + queend.Offset(length)}) {
				return
			}
			from, rest = from+queend.Offset(length)+queend.Offset(rest[n]), rest[n+1:]
		}
		yield(state.OffsetRange{From: from, End: x.End})
	}
}

func (x *Entry) covers(off queend.Offset) bool {
	for r := range x.Ranges() {
		if off < r.End {
			return off >= r.From
		}
	}
	return false
}

// rangeWriter joins the ranges of one kind, which must come in order, and adds them as entries.
type rangeWriter struct {
	entry    Entry         // that is still open; its End is 0 if there is none
	lastFrom queend.Offset // where its last consecutive offsets begin
}

// add adds a range, which is an entry without gaps.
func (rw *rangeWriter) add(w Writer, next *Entry) {
	if !rw.extend(w, next) {
		rw.flush(w)
		rw.entry, rw.lastFrom = *next, next.At.Offset
	}
}

// extend joins such a range to the open entry if it can.
func (rw *rangeWriter) extend(w Writer, next *Entry) bool {
	x := &rw.entry
	isAlike := x.End != 0 && x.Started == next.Started && x.Attempts == next.Attempts && x.Failures == next.Failures &&
		x.Worker == next.Worker
	switch gap := next.At.Offset - x.End; {
	case isAlike && gap == 0:
		x.End = next.End
	case isAlike && gap > 0 && gap <= maxGap && w.version() == format7Entry:
		x.gaps = append(binary.AppendUvarint(x.gaps, uint64(x.End-rw.lastFrom)), byte(gap))
		x.End, rw.lastFrom = next.End, next.At.Offset
	default:
		return false
	}
	return true
}

func (rw *rangeWriter) flush(w Writer) {
	if rw.entry.End != 0 {
		w.addRange(&rw.entry)
	}
}
