package delivery

import (
	"cmp"
	"slices"

	"queend/internal/engine"
	"queend/internal/state"
)

// Label is the delivery state of one discovery label.
type Label struct {
	Waiters WaitList
	Polls   Polls
	Groups  []*state.Group // the groups that it covers
	Next    int            // where the next pop begins, for round robin
	Stale   bool           // one of its groups was deleted, and the next pop registers it again
}

// linkLabels links a group to the labels that cover it.
func (d *Dispatcher) linkLabels(g *state.Group) {
	Of(g).labels = nil
	if len(d.state.Labels) == 0 {
		return
	}
	q := g.Queue
	keys := []state.LabelKey{{Tenant: q.Tenant, Namespace: q.Namespace, Task: q.Task, Group: g.Name}, {Tenant: q.Tenant, Namespace: q.Namespace, Task: "", Group: g.Name}, {Tenant: q.Tenant, Namespace: "", Task: q.Task, Group: g.Name}}
	for l := range d.scopedLabels {
		if l.Group == g.Name && engine.LabelCovers(l, q) {
			keys = append(keys, l.LabelKey)
		}
	}
	for _, key := range keys {
		if l := d.state.Labels[key]; l != nil && !slices.Contains(Of(g).labels, l) {
			Of(g).labels = append(Of(g).labels, l)
			OfLabel(l).Groups = append(OfLabel(l).Groups, g)
			if !g.Popped {
				OfLabel(l).Stale = true // the label's next pop activates the group
				d.wakeAll(&OfLabel(l).Waiters)
			}
		}
	}
}

func unlinkLabels(g *state.Group) {
	for _, l := range Of(g).labels {
		// Swap with the last, or deleting a group on every queue would take quadratic time.
		if i, last := slices.Index(OfLabel(l).Groups, g), len(OfLabel(l).Groups)-1; i >= 0 {
			OfLabel(l).Groups[i] = OfLabel(l).Groups[last]
			OfLabel(l).Groups = slices.Delete(OfLabel(l).Groups, last, last+1)
		}
	}
	Of(g).labels = nil
}

// OfLabel returns the delivery state of a discovery label.
func OfLabel(l *state.Label) *Label {
	if l.Local == nil {
		l.Local = new(Label)
	}
	return l.Local.(*Label)
}

// LabelAdded links a new label to the groups that it covers.
func (d *Dispatcher) LabelAdded(l *state.Label) {
	d.noteScope(l)
	for _, g := range d.state.Groups {
		if l.Group == g.Name && engine.LabelCovers(l, g.Queue) {
			Of(g).labels = append(Of(g).labels, l)
			OfLabel(l).Groups = append(OfLabel(l).Groups, g)
		}
	}
}

// LabelRemoved wakes the parked pops of a label, which register it again.
func (d *Dispatcher) LabelRemoved(l *state.Label) {
	delete(d.scopedLabels, l)
	d.wakeAll(&OfLabel(l).Waiters)
}

func (d *Dispatcher) noteScope(l *state.Label) {
	if _, scope := engine.SplitLabel(l.LabelKey); scope.Limited() {
		d.scopedLabels[l] = true
	}
}

// ByPriority returns the groups of a label that have ready partitions, those on queues with a higher option
// priority first (FL41). Among equals, the one that TakeTurn was called for longest ago comes first.
func ByPriority(l *state.Label) (groups []*state.Group) {
	for _, g := range OfLabel(l).Groups {
		if CountReady(g) > 0 {
			groups = append(groups, g)
		}
	}
	slices.SortStableFunc(groups, func(a, b *state.Group) int {
		return cmp.Or(cmp.Compare(b.Queue.Options.Priority, a.Queue.Options.Priority), cmp.Compare(Of(a).turn, Of(b).turn))
	})
	return groups
}

// TakeTurn notes that a pop has chosen a group from ByPriority.
func (d *Dispatcher) TakeTurn(g *state.Group) {
	d.turns++
	Of(g).turn = d.turns
}

// QueueTurn is the place of a group among those of a label, before a pop chooses it. The zero value is that of no group.
type QueueTurn struct {
	label *Label
	next  int
	turn  uint64
}

// TurnOf returns the place of a group.
func (l *Label) TurnOf(g *state.Group) QueueTurn { return QueueTurn{l, l.Next, Of(g).turn} }

// Restore gives the group its place back.
func (t QueueTurn) Restore(g *state.Group) {
	if t.label != nil {
		t.label.Next, Of(g).turn = t.next, t.turn
	}
}
