package broker

import (
	"strings"

	"queend"
)

// checkNames refuses names over their limit; QueueMode does not count.
func checkNames(queue, partition, group string) error {
	longer := len(partition)
	if group != QueueMode {
		longer = max(longer, len(group))
	}
	if len(queue)+longer > maxNameBytes {
		return refuse(CodeNameTooLong, "name too long: queue plus the longer of partition and consumerGroup may have 411 bytes")
	}
	return nil
}

// addQueue adds the events of a queue that a push, pop or configure creates,
// with the groups that discovery labels register on it.
func (e *engine) addQueue(rec *record, tenant queend.ID, name string) *queueSet {
	ev := &queueSet{
		id: e.state.reserveQueue(rec), uuid: e.newID(rec.timestamp), tenant: tenant, name: name, created: rec.timestamp,
		implicit: true, options: implicitOptions(),
	}
	ev.namespace, ev.task = splitName(name)
	return ev
}

// splitName derives namespace and task of a queue nobody configured: the text
// before the first dot, and that between the first and the second.
func splitName(name string) (namespace, task string) {
	namespace, rest, _ := strings.Cut(name, ".")
	task, _, _ = strings.Cut(rest, ".")
	return namespace, task
}

// addLabelGroups registers the groups of every label that covers a queue and
// is not registered on it yet.
func (e *engine) addLabelGroups(rec *record, ev *queueSet) {
	probe := &queue{queueKey: queueKey{ev.tenant, ev.name}, namespace: ev.namespace, task: ev.task}
	existing := e.state.queues[ev.id]
	added := map[string]bool{}
	for _, l := range e.state.labels {
		if !l.covers(probe) || added[l.group] || (existing != nil && existing.groups[l.group] != nil) {
			continue
		}
		added[l.group] = true
		rec.add(e.newLabelGroup(rec, ev.id, l))
	}
}

// newGroup returns the event that registers a group on a queue.
func (e *engine) newGroup(rec *record, q queend.QueueID, name string, sub subscription, conflation bool) *groupSet {
	return &groupSet{
		id: e.state.reserveGroup(rec), queue: q, name: name, created: rec.timestamp, mode: sub.mode,
		conflation: conflation, seed: sub.seed, start: sub.seed, seedMax: e.state.lastPartition, popped: true,
	}
}

// newLabelGroup is newGroup for a discovery label. Queues that exist when the label is
// registered and those that are created later start at the same instant.
func (e *engine) newLabelGroup(rec *record, q queend.QueueID, l *label) *groupSet {
	return e.newGroup(rec, q, l.group, subscription{l.mode, l.seed}, l.conflation)
}
