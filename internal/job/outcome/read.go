package outcome

import (
	"cmp"
	"iter"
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

// ReaderOf returns the Reader for a plan that has only a lookup.
func ReaderOf(s *state.State, lookup *store.IDLookup, now int64) Reader {
	return Reader{State: s, Lookup: lookup, Messages: lookup.Messages(), Now: now, Ready: true}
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

// Partitions returns the partitions with a group's entries of some kinds, and those with its ranges.
func Partitions(s *state.State, g *state.Group, kinds []Kind) (all []*state.Partition) {
	names := slices.Clone(rangeContents[:])
	for _, kind := range kinds {
		names = append(names, contents[kind])
	}
	for _, content := range names {
		if p := outcomePartitionOf(s, g, content); p != nil && !slices.Contains(all, p) {
			all = append(all, p)
		}
	}
	return all
}

// HasUnusualRanges reports whether a group has ranges of messages that have failed, expired or were cancelled.
func HasUnusualRanges(s *state.State, g *state.Group) bool {
	outcomePartition := outcomePartitionOf(s, g, unusualRanges)
	return outcomePartition != nil && !outcomePartition.Empty()
}

// HoldsJobs reports whether the entries of an outcome partition each tell something about one job.
func HoldsJobs(outcomePartition *state.Partition) bool {
	content, _ := state.SplitOutcomePartitionName(outcomePartition.Name)
	isIndex := content == nameContent || content == contents[Restored] || content == contents[Resumed]
	return !isIndex && slices.Contains(contents[:], content)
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

// maxExamined bounds the entries with one key that a search reads, or the replays if they are links. A block has at
// most 64 ranges unless a group has had its messages again.
const maxExamined = 256

// offsets yields the offsets of the entries with a key from an offset on, the newest first. The partition may be nil.
func (r *Reader) offsets(outcomePartition *state.Partition, key []byte, from queend.Offset) iter.Seq[queend.Offset] {
	return func(yield func(queend.Offset) bool) {
		if outcomePartition == nil {
			return
		}
		lo, hi := max(from, outcomePartition.Start), outcomePartition.End-1
		left := maxExamined
		if outcomePartition.HoldsLinks() { // each replay stores the link before it again
			left *= 2
		}
		for ; left > 0 && lo <= hi; left-- {
			m, ready := r.Lookup.FindLast(outcomePartition, key, r.Now, lo, hi)
			if !r.Needs(ready) || !m.Found || !yield(m.Offset) {
				return
			}
			hi = m.Offset - 1
		}
	}
}

// each yields those entries.
func (r *Reader) each(outcomePartition *state.Partition, key []byte, from queend.Offset) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for off := range r.offsets(outcomePartition, key, from) {
			if entry := r.At(outcomePartition, off); entry.Kind == 0 || !yield(&entry) {
				return
			}
		}
	}
}

// last returns the newest entry with a key that was stored after a time and passes a test. Its Kind is 0 if there is
// none.
func (r *Reader) last(outcomePartition *state.Partition, key []byte, after int64, keep func(*Entry) bool) Entry {
	if outcomePartition == nil || outcomePartition.LastPush <= after {
		return Entry{}
	}
	for entry := range r.each(outcomePartition, key, 0) {
		if entry.StoredAt <= after {
			break
		}
		if keep(entry) {
			return *entry
		}
	}
	return Entry{}
}

// Find returns a group's newest entry of a kind for a message, which was pushed at a time, or 0 if that is not known.
func (r *Reader) Find(g *state.Group, kind Kind, job Job, pushed int64) Entry {
	outcomePartition, wanted := Partition(r.State, g, kind), Entry{Kind: kind, Job: job}
	if outcomePartition == nil {
		return Entry{}
	}
	isAbout := func(x *Entry) bool { return x.At == job.At }
	found := r.last(outcomePartition, wanted.key(format7Entry), pushed-1, isAbout)
	if found.Kind == 0 && r.IsFromFormat6(pushed) && !wanted.isKeyedByID(format7Entry) {
		return r.last(outcomePartition, wanted.key(format6Entry), pushed-1, isAbout)
	}
	return found
}

// endings are the kinds that say how a single job has ended.
var endings = [...]Kind{Completed, Filed, Dropped, Expired, Cancelled, Replayed}

// Ending returns the last record of the end of a message that a group has passed. pushed is as for Find.
func (r *Reader) Ending(g *state.Group, job Job, pushed int64) (last Entry) {
	p := r.State.Partitions.Peek(job.At.Partition)
	var cur *state.Cursor
	if p != nil {
		cur = p.Cursors.Find(g.ID)
	}
	if cur != nil && cur.Completed.Contains(job.At.Offset) {
		last = rangeEntry(Completed, p.ID, cur.Completed.From, cur.Completed.End)
		last.Time = r.Now
		return last
	}
	if r.State.OutcomeQueueOf(g.Queue) == nil {
		return last
	}
	highest := levels - 1
	if p != nil {
		highest = levelOf(max(p.End, 1))
	}
	for _, owner := range [...]*state.Group{g, AllGroups(g.Queue)} {
		for _, kind := range endings {
			entry := r.Find(owner, kind, job, pushed)
			switch {
			case entry.Kind == 0 || entry.LeadsBack():
			case entry.Group != owner.ID: // the group has been deleted since
				last = later(last, Entry{Kind: Reopened, Time: entry.Time})
			default:
				last = later(last, entry)
			}
		}
		for _, content := range rangeContents {
			last = later(last, r.rangeOf(owner, content, job.At, highest))
		}
	}
	return last
}

var rangeContents = [...]string{usualRanges, unusualRanges}

// rangeOf returns a group's latest range with a message, among those up to a level.
func (r *Reader) rangeOf(g *state.Group, content string, at state.Address, highest int) (last Entry) {
	outcomePartition, from := outcomePartitionOf(r.State, g, content), queend.Offset(0)
	for level := 0; level <= highest && at != Nowhere && outcomePartition != nil; level++ {
		for entry := range r.each(outcomePartition, blockKey(at.Partition, at.Offset, level), from) {
			if entry.Group != g.ID || !entry.covers(at.Offset) {
				continue
			}
			if entry.Time == last.Time && entry.Stored > last.Stored {
				last = *entry
			}
			last = later(last, *entry)
			if !entry.IsImported() && entry.Kind != Unknown { // none that was stored before it is later
				from = entry.Stored + 1
				break
			}
		}
	}
	return last
}

// later returns the entry that counts. An import brings a range of the kind Unknown beside the true ends.
func later(a, b Entry) Entry {
	isKnown := func(x *Entry) bool { return x.Kind != 0 && x.Kind != Reopened && x.Kind != Unknown }
	switch {
	case a.Kind == Unknown && isKnown(&b):
		return b
	case b.Kind == Unknown && isKnown(&a), b.Time <= a.Time:
		return a
	}
	return b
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

// Replays returns the messages that a job has had, beginning with the first, as far as their links are kept.
func (r *Reader) Replays(g *state.Group, first Job) []Job {
	var all []Job
	for _, owner := range [...]*state.Group{g, AllGroups(g.Queue)} {
		for link := range r.each(Partition(r.State, owner, Replayed), idKey(first.Home, first.ID), 0) {
			if link.At == first.At && link.Group == owner.ID && !slices.ContainsFunc(all, link.To.IsAt) {
				all = append(all, link.To)
			}
		}
	}
	all = append(all, first)
	slices.Reverse(all)
	return all
}

// IsAt is Is for a value.
func (j *Job) IsAt(other Job) bool { return j.Is(&other) }

// KeepsAllSince reports whether a group still has every entry for an end that was stored after a time.
func (r *Reader) KeepsAllSince(g *state.Group, since int64) bool {
	return r.keepsSince(g, since, endings[:])
}

func (r *Reader) keepsSince(g *state.Group, since int64, kinds []Kind) bool {
	all := AllGroups(g.Queue)
	if since > max(r.Now-g.Queue.Options.ResultRetention(), r.lastMark(all, raiseContent)) {
		return true
	}
	for _, owner := range [...]*state.Group{g, all} {
		for _, kind := range kinds {
			if since <= r.trimmedUntil(Partition(r.State, owner, kind)) {
				return false
			}
		}
	}
	return !slices.ContainsFunc(rangeContents[:], func(content string) bool {
		return since <= r.trimmedUntil(outcomePartitionOf(r.State, g, content))
	})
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
