package delivery

import (
	"slices"

	"queend/internal/state"
)

// Label is what is derived per discovery label.
type Label struct {
	Waiters WaitList
	Groups  []*state.Group // all it covers
	Next    int            // where the next pop begins to look
	Stale   bool           // one of its groups was deleted: the next pop registers it anew
}

// linkLabels finds the labels that cover a group.
func (d *Dispatcher) linkLabels(g *state.Group) {
	Of(g).labels = nil
	if len(d.State.Labels) == 0 {
		return
	}
	q := g.Queue
	keys := []state.LabelKey{{Tenant: q.Tenant, Namespace: q.Namespace, Task: q.Task, Group: g.Name}, {Tenant: q.Tenant, Namespace: q.Namespace, Task: "", Group: g.Name}, {Tenant: q.Tenant, Namespace: "", Task: q.Task, Group: g.Name}}
	for _, key := range keys {
		if l := d.State.Labels[key]; l != nil && !slices.Contains(Of(g).labels, l) {
			Of(g).labels = append(Of(g).labels, l)
			OfLabel(l).Groups = append(OfLabel(l).Groups, g)
			if !g.Popped {
				OfLabel(l).Stale = true // its next pop puts the kept registration to use
			}
		}
	}
}

func unlinkLabels(g *state.Group) {
	for _, l := range Of(g).labels {
		// The last group takes its place: deleting a group on every queue would move the
		// others again and again.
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
	for _, g := range d.State.Groups {
		if l.Group == g.Name && l.Covers(g.Queue) {
			Of(g).labels = append(Of(g).labels, l)
			OfLabel(l).Groups = append(OfLabel(l).Groups, g)
		}
	}
}

// LabelRemoved wakes the parked pops of a label, which register it again.
func (d *Dispatcher) LabelRemoved(l *state.Label) { d.wakeAll(&OfLabel(l).Waiters) }
