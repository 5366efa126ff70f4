package state

import (
	"maps"
	"slices"

	"queend"
	"queend/internal/disk/codec"
)

// GroupRenamed gives a group a name that no group of its queue has (J12).
//
// The group keeps its number, and with that its cursors, leases, metadata and pause. The rest of what it owns is stored
// under its name, and follows here. No checkpoint has this event: it saves each of those entities with the new name.
type GroupRenamed struct {
	ID   queend.GroupID `dump:"id"`
	Name string         `dump:"name"`
}

func (v *GroupRenamed) encode(e *codec.Encoder) {
	e.Byte(kindGroupRenamed)
	e.Uint(uint64(v.ID))
	e.Text(v.Name)
}

func (v *GroupRenamed) decode(d *codec.Decoder) {
	v.ID = queend.GroupID(d.Uint())
	v.Name = d.Text()
}

func (v *GroupRenamed) apply(s *State, _ int64) {
	g := s.Groups[v.ID]
	if g == nil {
		return
	}
	q, from, to := g.Queue, g.Name, v.Name
	s.Observer.QueueChanging(q) // other labels apply to the new name
	flow := q.Flows[from]
	if flow != nil {
		s.dropFlow(flow)
	}
	s.touchGroup(g)
	g.setName(to)
	s.renameReservations(q, from, to)
	s.renameDeadLetters(q, from, to)
	s.renameAnnotations(q, from, to)
	s.renameOutcomePartitions(q, from, to)
	s.adoptFlow(g, flow)
	s.Observer.QueueChanged(q)
	s.Observer.GroupChanged(g, false)
}

func (g *Group) setName(name string) {
	if g.Queue.Groups[g.Name] == g { // a checkpoint may have the next group with that name first
		delete(g.Queue.Groups, g.Name)
	}
	g.Name = name
	g.Queue.Groups[name] = g
	g.noteHeir()
}

// adoptFlow gives a renamed group its earlier flow policy, which may be nil, unless one was set for the new name.
func (s *State) adoptFlow(g *Group, earlier *Flow) {
	q := g.Queue
	if q.Flows[g.Name] == nil && earlier != nil {
		// A checkpoint needs the earlier flow for its tombstone, so this is another entity.
		f := *earlier
		f.Group, f.epoch = g.Name, 0
		q.Flows[g.Name] = &f
		s.touchFlow(&f)
	}
	if f := q.Flows[g.Name]; f != nil {
		s.Observer.FlowChanged(f)
	}
}

func (s *State) renameReservations(q *Queue, from, to string) {
	for _, id := range slices.Sorted(maps.Keys(q.reservations)) {
		all := q.reservations[id]
		for i := range all {
			if all[i].Group == from {
				s.touchPartition(s.Partitions.Get(id))
				all[i].Group = to
			}
		}
	}
}

func (s *State) renameDeadLetters(q *Queue, from, to string) {
	for l := range q.DeadLetters.All() {
		if l.Group == from {
			s.touchDeadLetter(l)
			l.Group = to
		}
	}
	s.DeadLetterIndex.searches = nil // they may select by group
}

func (s *State) renameAnnotations(q *Queue, from, to string) {
	var own []JobAnnotation
	for _, kind := range [...]AnnotationKind{Cancellation, TimerCancellation, Progress} {
		for annotation := range s.AnnotationsFrom(AnnotationKey{Kind: kind, Queue: q.ID}) {
			if annotation.Queue != q.ID {
				break
			}
			if annotation.Group == from {
				own = append(own, annotation)
			}
		}
	}
	for _, annotation := range own {
		(&AnnotationGone{annotation.AnnotationKey}).apply(s, 0)
		annotation.Group = to
		if !annotation.Fits() { // the cancel of a timer with a very long key then holds for all groups
			annotation.Group = ""
		}
		(&AnnotationSet{annotation}).apply(s, 0)
	}
}

// renameOutcomePartitions also drops those that a deleted group has left under the new name.
func (s *State) renameOutcomePartitions(q *Queue, from, to string) {
	hidden := s.OutcomeQueueOf(q)
	if hidden == nil {
		return
	}
	var own []*Partition
	for _, p := range s.Partitions.GetAll(slices.Collect(hidden.Walk().Rest())) {
		switch _, group := SplitOutcomePartitionName(p.Name); group {
		case from:
			own = append(own, p)
		case to:
			s.dropPartition(p)
		}
	}
	for _, p := range own {
		content, _ := SplitOutcomePartitionName(p.Name)
		s.touchPartition(p)
		hidden.ByName.remove(s.hashName(p.Name), p.ID)
		p.Name = OutcomePartitionName(content, to)
		hidden.ByName.add(s.hashName(p.Name), p.ID)
	}
}

// allowsNames reports whether a partition of the queue can have had both names. Only outcome partitions are renamed.
func (q *Queue) allowsNames(earlier, later string) bool {
	return earlier == later || q.OutcomeOwner() != 0
}
