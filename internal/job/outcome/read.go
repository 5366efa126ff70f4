package outcome

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// Reader finds entries during one round of a plan. Once a query needs the disk, Ready is false and all results are
// meaningless. The queries go on nevertheless, so that one round notes many reads.
type Reader struct {
	State    *state.State
	Lookup   *store.IDLookup
	Messages *store.MessageLoader
	Now      int64
	Ready    bool
	Err      error // an entry could not be decoded
}

// Needs passes on whether a query could be answered from memory.
func (r *Reader) Needs(ready bool) bool {
	r.Ready = r.Ready && ready
	return ready
}

func outcomePartitionOf(s *state.State, g *state.Group, content string) *state.Partition {
	if hidden := s.OutcomeQueueOf(g.Queue); hidden != nil {
		return s.Partition(hidden, state.OutcomePartitionName(content, g.Name))
	}
	return nil
}

// Partition returns the partition with a group's entries of a kind, or nil.
func Partition(s *state.State, g *state.Group, kind Kind) *state.Partition {
	return outcomePartitionOf(s, g, contents[kind])
}

// HoldsJobs reports whether the entries of an outcome partition concern one job each.
func HoldsJobs(outcomePartition *state.Partition) bool {
	content, _ := state.SplitOutcomePartitionName(outcomePartition.Name)
	return slices.Contains(contents[:], content)
}

// HasRanges reports whether a group has entries for ranges.
func HasRanges(s *state.State, g *state.Group) bool {
	outcomePartition := outcomePartitionOf(s, g, rangeContent)
	return outcomePartition != nil && !outcomePartition.Empty()
}

// At returns the entry at an offset of an outcome partition. Its Kind is 0 if it has been removed.
func (r *Reader) At(outcomePartition *state.Partition, off queend.Offset) Entry {
	m, found, ready := r.Messages.Get(outcomePartition, off)
	if !r.Needs(ready) || !found {
		return Entry{}
	}
	entry, err := Decode(&m)
	r.Err = cmp.Or(r.Err, err)
	return entry
}

// maxExamined bounds the entries with one key that a search reads.
const maxExamined = 32

// last returns the newest entry with a key that was stored after a time and passes a test. Its Kind is 0 if there is
// none, and Unknown if the search has given up.
func (r *Reader) last(outcomePartition *state.Partition, key []byte, after int64, keep func(*Entry) bool) Entry {
	if outcomePartition == nil || outcomePartition.LastPush <= after {
		return Entry{}
	}
	hi := outcomePartition.End - 1
	for range maxExamined {
		m, ready := r.Lookup.FindLast(outcomePartition, key, r.Now, outcomePartition.Start, hi)
		if !r.Needs(ready) || !m.Found {
			return Entry{}
		}
		entry := r.At(outcomePartition, m.Offset)
		if entry.StoredAt <= after {
			return Entry{}
		}
		if keep(&entry) {
			return entry
		}
		hi = m.Offset - 1
	}
	return Entry{Kind: Unknown, Time: r.Now}
}

// Find returns a group's newest entry of a kind for a message, which was pushed at a time, or 0 if that is not known.
func (r *Reader) Find(g *state.Group, kind Kind, job Job, pushed int64) Entry {
	isAbout := func(x *Entry) bool { return x.At == job.At }
	return r.last(Partition(r.State, g, kind), job.key(), pushed-1, isAbout)
}

// endings are the kinds that say how a job has ended.
var endings = [...]Kind{Completed, Filed, Dropped, Expired, Cancelled, Replayed}

// Newest returns the last entry that ends a job with an id, whichever message that was, if it came after a time.
func (r *Reader) Newest(g *state.Group, job Job, after int64) (newest Entry) {
	if r.State.OutcomeQueueOf(g.Queue) == nil {
		return newest
	}
	for _, owner := range [...]*state.Group{g, AllGroups(g.Queue)} {
		for _, kind := range endings {
			isOwn := func(x *Entry) bool { return x.Group == owner.ID }
			newest = later(newest, r.last(Partition(r.State, owner, kind), job.key(), after, isOwn))
		}
	}
	return newest
}

// Ending returns the last entry about the end of a message for a group. pushed is as for Find.
func (r *Reader) Ending(g *state.Group, job Job, pushed int64) (last Entry) {
	if r.State.OutcomeQueueOf(g.Queue) == nil {
		return last
	}
	for _, owner := range [...]*state.Group{g, AllGroups(g.Queue)} {
		for _, kind := range endings {
			entry := r.Find(owner, kind, job, pushed)
			switch {
			case entry.Kind == 0 || entry.LeadsBack():
			case entry.Kind != Unknown && entry.Group != owner.ID: // the group has been deleted since
				last = later(last, Entry{Kind: Reopened, Time: entry.Time})
			default:
				last = later(last, entry)
			}
		}
	}
	inRange := r.rangeOf(g, job.At)
	if inRange.Kind == Unknown && last.Kind != 0 && last.Kind != Reopened {
		return last // an import brings both
	}
	return later(last, inRange)
}

// First returns the job that a message was before its first replay.
func (r *Reader) First(g *state.Group, job Job) Job {
	for _, owner := range [...]*state.Group{g, AllGroups(g.Queue)} {
		if link := r.Find(owner, Replayed, job, 0); link.Kind == Replayed {
			return link.First
		}
	}
	return job
}

// LeadsBack reports whether the entry is the link of a replay's new message.
func (x *Entry) LeadsBack() bool { return x.Kind == Replayed && x.Is(&x.To) }

func (r *Reader) rangeOf(g *state.Group, at state.Address) (last Entry) {
	if at == Nowhere || !HasRanges(r.State, g) {
		return last
	}
	outcomePartition := outcomePartitionOf(r.State, g, rangeContent)
	covers := func(x *Entry) bool { return x.Group == g.ID && x.At.Offset <= at.Offset && at.Offset < x.End }
	highest := levels - 1
	if p := r.State.Partitions.Peek(at.Partition); p != nil {
		highest = levelOf(max(p.End, 1))
	}
	for level := range highest + 1 {
		last = later(last, r.last(outcomePartition, blockKey(at.Partition, at.Offset, level), 0, covers))
	}
	return last
}

func later(a, b Entry) Entry {
	if b.Time > a.Time {
		return b
	}
	return a
}

// HasFullHistory reports whether a group would still have an entry for a message that was pushed at a time, if that had
// ended in an unusual way.
func (r *Reader) HasFullHistory(g *state.Group, pushed int64) bool {
	if since := r.State.OutcomesSince; since == 0 || pushed < since {
		return false
	}
	if r.State.OutcomeQueueOf(g.Queue) == nil {
		return true
	}
	all := AllGroups(g.Queue)
	positioned := r.lastMark(g, positionContent)
	nearPosition := positioned != 0 && pushed <= positioned+positionPeriod
	if nearPosition || pushed <= r.lastMark(g, gapContent) || r.lastMark(g, leapContent) >= max(g.Created, 1) {
		return false
	}
	if pushed > max(r.Now-g.Queue.Options.ResultRetention(), r.lastMark(all, raiseOutcomePartition)) {
		return true
	}
	for _, owner := range [...]*state.Group{g, all} {
		for _, kind := range endings[1:] { // a job whose result is gone has still completed
			if pushed <= r.trimmedUntil(Partition(r.State, owner, kind)) {
				return false
			}
		}
	}
	return pushed > r.trimmedUntil(outcomePartitionOf(r.State, g, rangeContent))
}

// HadGap reports whether a group has had a MarkGap of any kind.
func (r *Reader) HadGap(g *state.Group) bool {
	return max(r.lastMark(g, gapContent), r.lastMark(g, positionContent)) != 0
}

func (r *Reader) lastMark(g *state.Group, content string) int64 {
	if outcomePartition := outcomePartitionOf(r.State, g, content); outcomePartition != nil {
		return outcomePartition.LastPush
	}
	return 0
}

// trimmedUntil returns a time that no removed entry of an outcome partition exceeds.
func (r *Reader) trimmedUntil(outcomePartition *state.Partition) int64 {
	switch {
	case outcomePartition == nil || outcomePartition.Start == 0:
		return 0
	case outcomePartition.Empty():
		return outcomePartition.LastPush
	}
	first, ready := r.Lookup.TimeAt(outcomePartition, outcomePartition.Start)
	r.Needs(ready)
	return first
}
