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
func (d *dispatcher) linkLabels(g *group) {
	deliveryOf(g).labels = nil
	if len(d.state.labels) == 0 {
		return
	}
	q := g.queue
	keys := []labelKey{{q.tenant, q.namespace, q.task, g.name}, {q.tenant, q.namespace, "", g.name}, {q.tenant, "", q.task, g.name}}
	for _, key := range keys {
		if l := d.state.labels[key]; l != nil && !slices.Contains(deliveryOf(g).labels, l) {
			deliveryOf(g).labels = append(deliveryOf(g).labels, l)
			labelDeliveryOf(l).groups = append(labelDeliveryOf(l).groups, g)
			if !g.popped {
				labelDeliveryOf(l).stale = true // its next pop puts the kept registration to use
			}
		}
	}
}

func unlinkLabels(g *group) {
	for _, l := range deliveryOf(g).labels {
		// The last group takes its place: deleting a group on every queue would move the
		// others again and again.
		if i, last := slices.Index(labelDeliveryOf(l).groups, g), len(labelDeliveryOf(l).groups)-1; i >= 0 {
			labelDeliveryOf(l).groups[i] = labelDeliveryOf(l).groups[last]
			labelDeliveryOf(l).groups = slices.Delete(labelDeliveryOf(l).groups, last, last+1)
		}
	}
	deliveryOf(g).labels = nil
}

// labelDeliveryOf returns the delivery state of a discovery label.
func labelDeliveryOf(l *label) *labelDelivery {
	if l.local == nil {
		l.local = new(labelDelivery)
	}
	return l.local.(*labelDelivery)
}

// labelAdded links a new label to the groups that it covers.
func (d *dispatcher) labelAdded(l *label) {
	for _, g := range d.state.groups {
		if l.group == g.name && l.covers(g.queue) {
			deliveryOf(g).labels = append(deliveryOf(g).labels, l)
			labelDeliveryOf(l).groups = append(labelDeliveryOf(l).groups, g)
		}
	}
}

// labelRemoved wakes the parked pops of a label, which register it again.
func (d *dispatcher) labelRemoved(l *label) { d.wakeAll(&labelDeliveryOf(l).waiters) }
