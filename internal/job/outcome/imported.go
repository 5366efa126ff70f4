package outcome

import (
	"bytes"
	"slices"

	"queend"
	"queend/internal/state"
)

// An imported entry keeps the time that it had in its source, so the latest end of a message counts whatever the order
// of the import, and the same entry is recognized when it comes again.

// Implied is the time of an imported range for which the source had no entry, such as that before the start of a group.
// Every other end of its messages is later.
const Implied = 1

// Apart returns the address of a job that was imported without its message, and must not be taken for the one with its
// id that is Nowhere. It is in no partition, like that of a job whose partition is deleted. The serial is positive.
func Apart(serial int64) state.Address { return state.Address{Offset: queend.Offset(serial)} }

// Serial returns the serial of a job whose address is from Apart, and otherwise 0.
func (j *Job) Serial() int64 {
	if j.At.Partition != Nowhere.Partition {
		return 0
	}
	return max(int64(j.At.Offset), 0)
}

// VoidUnknown turns a decoded range of the kind Unknown from format 6 into one that only voids an Implied end. Format 6
// would otherwise imply that its messages have completed.
func (x *Entry) VoidUnknown() {
	if x.Kind == Unknown && x.version == format6Entry && x.End != 0 {
		x.Kind, x.Time = Reopened, 365*state.Day // after Implied and before any real end, by the clock of every broker
	}
}

// IsImported reports whether a decoded entry comes from another broker.
func (x *Entry) IsImported() bool { return x.Time < x.StoredAt }

// RepeatsRange reports whether a decoded range is the one that is stored under the second of its two blocks.
func (x *Entry) RepeatsRange() bool { return x.End != 0 && !bytes.Equal(x.storedKey, x.firstKey()) }

// RepeatsName reports whether a decoded name is the one that a search without a home finds.
func (x *Entry) RepeatsName() bool { return !bytes.Equal(x.storedKey, idKey(x.Home, x.ID)) }

func (x *Entry) firstKey() []byte {
	if x.End == 0 {
		return x.key(format7Entry)
	}
	return blockKey(x.At.Partition, x.At.Offset, levelOf(x.End-x.At.Offset))
}

// IsEnding reports whether entries of a kind say how a single job has ended.
func (k Kind) IsEnding() bool { return slices.Contains(endings[:], k) }

// IsHistory reports whether they are about an attempt.
func (k Kind) IsHistory() bool { return k == Logged || k == Failed || k == Postponed || k == Lost }

// Import adds an entry of a group unless that has it already, and reports whether it has added it.
func (r *Reader) Import(w Writer, x *Entry) bool {
	content := contents[x.Kind]
	if x.End != 0 {
		content = w.rangeContent(x.Kind)
	}
	exists := r.last(outcomePartitionOf(r.State, w.group, content), x.firstKey(), 0, func(old *Entry) bool {
		// A time that lay ahead of this broker's clock has become that of its record.
		wasAhead := !old.IsImported() && old.Time < x.Time
		isSameTime := old.Time == x.Time || wasAhead
		isSameJob := old.At == x.At && old.End == x.End && old.To.Is(&x.To) && bytes.Equal(old.gaps, x.gaps)
		isSameValue := x.Kind != Logged || len(old.Value) == len(x.Value)
		return old.Kind == x.Kind && old.Group == w.group.ID && isSameJob && isSameTime && isSameValue &&
			old.Attempts == x.Attempts
	}).Kind != 0
	if exists {
		return false
	}
	x.Time = min(x.Time, w.rec.Timestamp)
	switch {
	case x.End != 0:
		w.addRange(x)
	case content == nameContent:
		w.pushNames([]Entry{*x})
	default:
		version := w.version()
		w.push(content, []Entry{*x}, func(x *Entry) []byte { return x.key(version) })
		mayHaveID := x.Kind.IsEnding() && x.Kind != Replayed && x.Serial() == 0
		if mayHaveID { // only the export knows whether it has taken its id over
			w.pushNames([]Entry{{Kind: Named, Job: x.Job, Time: x.Time}})
		}
	}
	return true
}

// Join returns the entries for some ranges of one partition, which are in order and have ended as x says.
func (w Writer) Join(x Entry, p queend.PartitionID, ranges []state.OffsetRange) (all []Entry) {
	var rw rangeWriter
	for _, one := range ranges {
		x.At, x.End = state.Address{Partition: p, Offset: one.From}, one.End
		if !rw.extend(w, &x) {
			all = append(all, rw.entry)
			rw = rangeWriter{x, one.From}
		}
	}
	return append(all, rw.entry)[1:] // the first is empty
}

// LastEnd returns a time that no entry for an end in a group exceeds.
func (r *Reader) LastEnd(g *state.Group) int64 {
	last := g.Created
	for _, owner := range [...]*state.Group{g, AllGroups(g.Queue)} {
		names := slices.Clone(rangeContents[:])
		for _, kind := range endings {
			names = append(names, contents[kind])
		}
		for _, content := range names {
			last = max(last, r.lastMark(owner, content))
		}
	}
	return last
}

// Turns returns the times of a push at which HasFullHistory, KeepsAllSince or IsFromFormat6 may change for a group.
func (r *Reader) Turns(g *state.Group) []int64 {
	all := AllGroups(g.Queue)
	return []int64{
		r.State.EndsSince, r.State.OutcomesSince, r.LastChange(g), r.LastChange(g) + 1, g.Created + 1,
		r.lastMark(g, positionContent) + positionPeriod + 1,
		max(r.Now-g.Queue.Options.ResultRetention(), r.lastMark(all, raiseContent)) + 1,
	}
}
