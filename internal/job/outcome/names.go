package outcome

import (
	"slices"

	"queend/internal/state"
)

// A partition forgets the id of a removed message long before its outcome expires. Each job with an entry of its own
// therefore gets a name: an entry that leads from its id to its address. A push that uses such an id again adds a newer
// name, because its own job may end without one, and must not read as the earlier job when it is forgotten in turn.

// addNames adds the names for some new entries.
func (w Writer) addNames(entries []Entry) {
	var names []Entry
	for i := range entries {
		x := &entries[i]
		switch {
		case x.Kind == Replayed || x.isReplaced || !slices.Contains(endings[:], x.Kind):
		case x.Kind != Completed && w.hasReplacement(x.At):
		case x.At == Nowhere:
			names = append(names, Entry{Kind: Renamed, Job: x.Job, Time: x.Time})
		default:
			names = append(names, Entry{Kind: Named, Job: x.Job, Time: x.Time, Started: w.earliestPush(x.At)})
		}
	}
	w.pushNames(names)
}

func (w Writer) hasReplacement(at state.Address) bool {
	p := w.engine.State.Partitions.Peek(at.Partition)
	return p != nil && w.engine.State.HasReplacement(p, at.Offset)
}

// earliestPush returns the time of a retained message if memory has it, or else a lower bound. It is 0 for any other.
func (w Writer) earliestPush(at state.Address) (earliest int64) {
	if p := w.engine.State.Partitions.Peek(at.Partition); p != nil && p.Start <= at.Offset && at.Offset < p.End {
		earliest, _ = p.TimestampBounds(at.Offset)
	}
	return earliest
}

// Rename makes the ids of some jobs of a queue lead to them. The group of the Writer plays no part.
func (w Writer) Rename(jobs ...Job) {
	names := make([]Entry, len(jobs))
	for i := range jobs {
		names[i] = Entry{Kind: Renamed, Job: jobs[i]}
	}
	w.pushNames(names)
}

// CancelTimer adds the removal of a timer with the end of its job. The Writer is that of all groups.
func (w Writer) CancelTimer(t *state.ScheduledJob) {
	job := Job{Home: state.JobHome(t.Message.Partition), ID: t.JobID(), At: Nowhere}
	w.rec.Add(&state.TimerGone{Key: t.Key})
	w.Add(Entry{Kind: Cancelled, Job: job})
	if t.IsPushed() {
		w.pushNames([]Entry{{Kind: Held, Job: job}})
	}
}

func (w Writer) pushNames(names []Entry) {
	if len(names) == 0 {
		return
	}
	w.group = AllGroups(w.group.Queue)
	w.push(nameContent, names, func(x *Entry) []byte { return idKey(x.Home, x.ID) })
	w.pushHomes(names)
}

// KeepHomes lets a search find the jobs of some links for as long as those are kept.
func (w Writer) KeepHomes(links []Entry) {
	var names []Entry
	for i := range links {
		if x := &links[i]; x.Is(&x.First) {
			names = append(names, Entry{Kind: Named, Job: x.Job})
		}
	}
	w.pushHomes(names)
}

// pushHomes adds names under the key that a search without a home finds.
func (w Writer) pushHomes(names []Entry) {
	w.group = AllGroups(w.group.Queue)
	names = slices.DeleteFunc(names, func(x Entry) bool { return x.Home == state.DefaultPartition })
	if len(names) > 0 && w.version() == format7Entry {
		w.push(nameContent, names, func(x *Entry) []byte { return idKey(anyHome, x.ID) })
	}
}

// NamePartition returns the partition with the names of a queue, or nil if there are none.
func NamePartition(s *state.State, q *state.Queue) *state.Partition {
	hidden := s.OutcomeQueueOf(q)
	if hidden == nil {
		return nil
	}
	if p := s.Partition(hidden, nameContent+"/"); p != nil && !p.Empty() {
		return p
	}
	return nil
}

// Name returns the name of the last job with an id. Its Kind is 0 if there is none. A job that has taken the id over
// counts, even if an earlier one has ended since.
func (r *Reader) Name(q *state.Queue, home string, id []byte) (name Entry) {
	for x := range r.each(NamePartition(r.State, q), idKey(home, id), 0) {
		if x.Kind != Named {
			return *x
		}
		isNewer := x.At.Partition == name.At.Partition && x.At.Offset > name.At.Offset
		if name.Kind == 0 || isNewer {
			name = *x
		}
	}
	return name
}

// HasName reports whether Name would find one among some names, and is faster for an id that is new.
func (r *Reader) HasName(names *state.Partition, home string, id []byte) bool {
	m, ready := r.Lookup.FindLast(names, idKey(home, id), r.Now, names.Start, names.End-1)
	return r.Needs(ready) && m.Found
}

// NamedHomes returns the homes other than the default in which an id has a name. They may repeat.
func (r *Reader) NamedHomes(q *state.Queue, id []byte) (homes []string) {
	for name := range r.each(NamePartition(r.State, q), idKey(anyHome, id), 0) {
		homes = append(homes, name.Home)
	}
	return homes
}

// Mentions reports whether an outcome partition has an entry under an id in the default home, or a name of that id in
// another.
func (r *Reader) Mentions(outcomePartition *state.Partition, id []byte) bool {
	if content, _ := state.SplitOutcomePartitionName(outcomePartition.Name); content == nameContent {
		return r.HasName(outcomePartition, state.DefaultPartition, id) || r.HasName(outcomePartition, anyHome, id)
	}
	return HoldsJobs(outcomePartition) && r.HasName(outcomePartition, state.DefaultPartition, id)
}
