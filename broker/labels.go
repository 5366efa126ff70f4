package broker

import "slices"

// labelDelivery is what is derived per discovery label.
type labelDelivery struct {
	waiters waitList
	groups  []*group // all it covers
	next    int      // where the next pop begins to look
	stale   bool     // one of its groups was deleted: the next pop registers it anew
}

// linkLabels finds the labels that cover a group.
func (b *Broker) linkLabels(g *group) {
	g.d.labels = nil
	if len(b.state.labels) == 0 {
		return
	}
	q := g.queue
	keys := []labelKey{{q.tenant, q.namespace, q.task, g.name}, {q.tenant, q.namespace, "", g.name}, {q.tenant, "", q.task, g.name}}
	for _, key := range keys {
		if l := b.state.labels[key]; l != nil && !slices.Contains(g.d.labels, l) {
			g.d.labels = append(g.d.labels, l)
			l.d.groups = append(l.d.groups, g)
			if !g.popped {
				l.d.stale = true // its next pop puts the kept registration to use
			}
		}
	}
}

func unlinkLabels(g *group) {
	for _, l := range g.d.labels {
		// The last group takes its place: deleting a group on every queue would move the
		// others again and again.
		if i, last := slices.Index(l.d.groups, g), len(l.d.groups)-1; i >= 0 {
			l.d.groups[i] = l.d.groups[last]
			l.d.groups = slices.Delete(l.d.groups, last, last+1)
		}
	}
	g.d.labels = nil
}

// label links (on) or unlinks a queue's groups and its labels, around a
// change of namespace or task.
func (b *Broker) label(q *queue, on bool) {
	if !b.live {
		return
	}
	for _, g := range q.groups {
		if !on {
			unlinkLabels(g)
			continue
		}
		b.linkLabels(g)
	}
}

func (b *Broker) labelAppeared(l *label) {
	if !b.live {
		return
	}
	for _, g := range b.state.groups {
		if l.group == g.name && l.covers(g.queue) {
			g.d.labels = append(g.d.labels, l)
			l.d.groups = append(l.d.groups, g)
		}
	}
}

// labelVanished lets the parked pops of a label look again.
func (b *Broker) labelVanished(l *label) {
	if b.live {
		b.wakeAll(&l.d.waiters)
	}
}
