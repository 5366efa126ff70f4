package state

import (
	"cmp"
	"iter"
	"strings"

	"queend"
)

// runIndex is derived from the runs.
type runIndex struct {
	placed   tree[placedRun] // those that are a message
	children tree[childRun]
	used     map[queend.PartitionID]int64 // the sum of Journal.size for each partition of journals
}

type placedRun struct {
	at Address
	id queend.ID
}

type childRun struct {
	parent RunKey // an import keeps its id, so that alone is not enough
	number int64
	queue  string
	id     queend.ID
}

func newRunIndex() runIndex {
	return runIndex{
		placed: newTree(func(a, b placedRun) bool { return a.at.Compare(b.at) < 0 }),
		children: newTree(func(a, b childRun) bool {
			return cmp.Or(a.parent.compare(&b.parent), cmp.Compare(a.number, b.number)) < 0
		}),
		used: map[queend.PartitionID]int64{},
	}
}

// place returns the address of the run's message, or zero.
func (r *Run) place() Address {
	if r.Scheduled || r.At.Offset == queend.NoOffset {
		return Address{}
	}
	return r.At
}

// size estimates what a journal takes of its partition.
func (j *Journal) size() int64 {
	const chunkOverhead = 64
	return j.Bytes + j.ChildBytes + chunkOverhead*min(j.Length, 2*j.Steps+1)
}

// replace follows the change of a run, and reports whether that is at a new message. old is empty for a new run, and
// run is zero for a removed one.
func (x *runIndex) replace(old packed, run *Run) (moved bool) {
	var was Run
	if old != "" {
		was = unpackRun(old)
	}
	if was.place() != run.place() {
		// A checkpoint may list a later run at the same address first.
		if placed, _ := x.placed.Get(placedRun{at: was.place()}); placed.id == was.ID {
			x.placed.Delete(placed)
		}
		moved = run.place() != Address{}
	}
	if moved {
		x.placed.Set(placedRun{run.At, run.ID})
	}
	if was.Parent != run.Parent && was.HasParent() {
		x.children.Delete(childRun{parent: was.ParentKey(), number: was.Parent.Number})
	}
	if was.Parent != run.Parent && run.HasParent() {
		x.children.Set(childRun{run.ParentKey(), run.Parent.Number, run.Queue, run.ID})
	}
	x.use(&run.Journal, 1)
	x.use(&was.Journal, -1)
	return moved
}

func (x *runIndex) use(j *Journal, sign int64) {
	if j.Length == 0 {
		return
	}
	x.used[j.Last.Partition] += sign * j.size()
	if x.used[j.Last.Partition] == 0 {
		delete(x.used, j.Last.Partition)
	}
}

// Run returns the run with a key.
func (s *State) Run(k RunKey) (Run, bool) { return s.Runs.Get(k.key()) }

// HasRuns reports whether a queue, which need not exist, has any.
func (s *State) HasRuns(q QueueKey) bool {
	if s.Runs.Len() == 0 {
		return false
	}
	for range s.Runs.WithPrefix(Key{Tenant: q.Tenant, Space: q.Name}, "") {
		return true
	}
	return false
}

// RunsIn yields the runs whose messages are in [from, end) of a partition. The runs must not change meanwhile.
func (s *State) RunsIn(p *Partition, from, end queend.Offset) iter.Seq[RunKey] {
	return func(yield func(RunKey) bool) {
		s.runIndex.placed.Ascend(placedRun{at: Address{p.ID, from}}, func(x placedRun) bool {
			return x.at.Partition == p.ID && x.at.Offset < end && yield(RunKey{p.Queue.Tenant, p.Queue.Name, x.id})
		})
	}
}

// HasPlacedRuns reports whether any message is a run.
func (s *State) HasPlacedRuns() bool { return s.runIndex.placed.Len() > 0 }

// RunAt returns the run of the message at an address in a queue.
func (s *State) RunAt(q *Queue, at Address) (run Run, found bool) {
	if placed, has := s.runIndex.placed.Get(placedRun{at: at}); has {
		return s.Run(RunKey{q.Tenant, q.Name, placed.id})
	}
	return run, false
}

// RunOfLetter returns the run of a dead letter. One that was imported without its message has the id of the letter.
func (s *State) RunOfLetter(l *DeadLetter) (run Run, found bool) {
	switch {
	case s.Runs.Len() == 0:
		return run, false
	case l.Offset == queend.NoOffset:
		return s.Run(RunKey{l.Queue.Tenant, l.Queue.Name, l.ID})
	}
	return s.RunAt(l.Queue, Address{l.Partition, l.Offset})
}

// HasJournal reports whether a group's worker must read a journal before it runs a message.
func (s *State) HasJournal(p *Partition, g *Group, off queend.Offset) bool {
	if !s.HasPlacedRuns() {
		return false
	}
	run, found := s.RunAt(p.Queue, Address{p.ID, off})
	return found && run.HasJournal() && cmp.Or(s.OwnerOf(&run), g) == g
}

// RunOfTimer returns the run whose job is the timer with a key.
func (s *State) RunOfTimer(k Key) (run Run, found bool) {
	if s.Runs.Len() == 0 {
		return run, false
	}
	id, err := queend.ParseID(strings.TrimPrefix(k.Name, wakePrefix))
	if err != nil {
		return run, false
	}
	run, found = s.Run(RunKey{k.Tenant, k.Space, id})
	return run, found && run.Scheduled && run.TimerKey() == k
}

// HasEndedWithQueue reports whether a timer is a suspended job or a child whose queue has been deleted. Such a timer
// stays until the background work removes it.
func (s *State) HasEndedWithQueue(t *Timer) bool {
	run, found := s.RunOfTimer(t.Key)
	mustEnd := t.Wakes || run.HasParent()
	return found && mustEnd && s.Queues[run.QueueID] == nil
}

// ChildrenOf yields the children of a run that are still linked to it, with their numbers, from one number on. The runs
// must not change meanwhile.
func (s *State) ChildrenOf(parent RunKey, from int64) iter.Seq2[int64, RunKey] {
	return func(yield func(int64, RunKey) bool) {
		s.runIndex.children.Ascend(childRun{parent: parent, number: from}, func(x childRun) bool {
			return x.parent == parent && yield(x.number, RunKey{parent.Tenant, x.queue, x.id})
		})
	}
}

// HasChildren reports whether ChildrenOf yields any.
func (s *State) HasChildren(parent RunKey) bool {
	for range s.ChildrenOf(parent, 0) {
		return true
	}
	return false
}

// OwnerOf returns the group whose job a run is, or nil if it may be that of any.
func (s *State) OwnerOf(run *Run) *Group { return s.Groups[run.Group] }

// JournalBytes estimates how much of a partition the journals of runs use.
func (s *State) JournalBytes(p queend.PartitionID) int64 { return s.runIndex.used[p] }
