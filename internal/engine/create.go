package engine

import (
	"cmp"
	"slices"
	"strings"

	"queend"
	"queend/internal/queue/header"
	"queend/internal/state"
)

// CheckNames refuses names that are too long together. QueueMode does not count.
func CheckNames(queue, partition, group string) error {
	longer := len(partition)
	if group != state.QueueMode {
		longer = max(longer, len(group))
	}
	if len(queue)+longer > state.MaxNameBytes {
		return Refuse(CodeNameTooLong, "name too long: queue plus the longer of partition and consumerGroup may have 411 bytes")
	}
	return nil
}

// AddQueue returns the event that creates a queue with the implicit options. The caller may edit
// it, adds it to the record, and then calls AddLabelGroups.
func (e *Engine) AddQueue(rec *state.Record, tenant queend.ID, name string) *state.QueueSet {
	ev := &state.QueueSet{
		ID: e.State.ReserveQueue(rec), UUID: e.MintID(rec.Timestamp), Tenant: tenant, Name: name, Created: rec.Timestamp,
		Implicit: true, Options: state.ImplicitOptions(),
	}
	ev.Namespace, ev.Task = splitName(name)
	ev.Options.EncryptionEnabled = e.State.Encrypts(tenant, name)
	return ev
}

// JobSettings returns the options that the preset for jobs gives a queue (P10). A FIFO queue stays ordered.
func JobSettings(queue string) []state.Setting {
	return state.JobSettings(!strings.HasSuffix(queue, header.FIFOSuffix))
}

// EnsureJobQueue creates a queue with the preset for jobs, unless it exists (P10). It commits a record of its own, so
// the caller holds the lock and has not begun one.
func (e *Engine) EnsureJobQueue(tenant queend.ID, name string) error {
	return e.EnsureQueue(tenant, name, true, nil)
}

// EnsureQueue is EnsureJobQueue with a choice between the preset for jobs and the implicit options. Unless accept is
// nil, it gets the name, options and groups that a new queue would have, and may refuse it.
func (e *Engine) EnsureQueue(tenant queend.ID, name string, jobs bool, accept func(*state.Queue) error) error {
	if e.State.Queue(tenant, name) != nil {
		return nil
	}
	rec := e.Begin()
	ev, err := e.planQueue(rec, tenant, name, jobs)
	if err == nil && accept != nil {
		err = accept(e.preview(ev))
	}
	if err != nil {
		return err
	}
	rec.Add(ev)
	e.AddLabelGroups(rec, ev)
	e.Commit(rec)
	return nil
}

// PreviewJobQueue returns the name, options and groups that EnsureJobQueue would give a missing queue.
func (e *Engine) PreviewJobQueue(tenant queend.ID, name string) (*state.Queue, error) {
	ev, err := e.planQueue(e.Begin(), tenant, name, true)
	if err != nil {
		return nil, err
	}
	return e.preview(ev), nil
}

func (e *Engine) planQueue(rec *state.Record, tenant queend.ID, name string, jobs bool) (*state.QueueSet, error) {
	if err := cmp.Or(CheckNames(name, "", ""), e.Memory.CheckGrowth(name, 1)); err != nil {
		return nil, err
	}
	ev := e.AddQueue(rec, tenant, name)
	if jobs {
		for _, s := range JobSettings(name) {
			if err := ev.Set(&s); err != nil {
				return nil, err
			}
		}
	}
	return ev, nil
}

func (e *Engine) preview(ev *state.QueueSet) *state.Queue {
	groups := map[string]*state.Group{}
	for _, l := range e.newLabelsOf(ev) {
		groups[l.Group] = &state.Group{Name: l.Group, Conflation: l.Conflation, Popped: true}
	}
	return &state.Queue{QueueKey: state.QueueKey{Name: ev.Name}, Options: ev.Options, Groups: groups}
}

// splitName derives the namespace and task of an unconfigured queue from a name of the form
// namespace.task.
func splitName(name string) (namespace, task string) {
	namespace, rest, _ := strings.Cut(name, ".")
	task, _, _ = strings.Cut(rest, ".")
	return namespace, task
}

// AddLabelGroups adds the events that register the group of every label which covers a queue,
// unless the queue has that group already. Of a group's labels, the one with the earliest start applies (R46).
func (e *Engine) AddLabelGroups(rec *state.Record, ev *state.QueueSet) {
	for _, l := range e.newLabelsOf(ev) {
		rec.Add(e.NewLabelGroup(rec, ev.ID, l))
	}
}

// newLabelsOf returns a label for each of those groups.
func (e *Engine) newLabelsOf(ev *state.QueueSet) []*state.Label {
	probe := &state.Queue{QueueKey: state.QueueKey{Tenant: ev.Tenant, Name: ev.Name}, Namespace: ev.Namespace, Task: ev.Task}
	existing := e.State.Queues[ev.ID]
	var labels []*state.Label
	for _, l := range e.State.Labels {
		if LabelCovers(l, probe) && (existing == nil || existing.Groups[l.Group] == nil) {
			labels = append(labels, l)
		}
	}
	slices.SortFunc(labels, func(a, b *state.Label) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Seed, b.Seed), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Task, b.Task))
	})
	return slices.CompactFunc(labels, func(a, b *state.Label) bool { return a.Group == b.Group })
}

// NewPartition returns the event that creates a partition of a queue.
func (e *Engine) NewPartition(rec *state.Record, q queend.QueueID, name string) *state.PartitionNew {
	id, now := e.State.ReservePartition(rec), rec.Timestamp
	return &state.PartitionNew{ID: id, Queue: q, UUID: e.MintID(now), Name: name, Created: now}
}

// FirstOffset returns the offset at which a new partition of a queue begins (R94). q is nil if it is new too.
func (e *Engine) FirstOffset(q *state.Queue) queend.Offset {
	if q == nil || !e.IsUpgraded() {
		return 0
	}
	return e.State.FirstOffset(q)
}

// NewGroup returns the event that registers a group on a queue.
func (e *Engine) NewGroup(rec *state.Record, q queend.QueueID, name string, sub state.Subscription, conflation bool) *state.GroupSet {
	return &state.GroupSet{
		ID: e.State.ReserveGroup(rec), Queue: q, Name: name, Created: rec.Timestamp, Mode: sub.Mode,
		Conflation: conflation, Seed: sub.Seed, Start: sub.Seed, SeedMax: e.State.LastPartition, Popped: true,
	}
}

// NewLabelGroup is NewGroup for a discovery label. Queues that exist when the label is
// registered and those that are created later start at the same instant.
func (e *Engine) NewLabelGroup(rec *state.Record, q queend.QueueID, l *state.Label) *state.GroupSet {
	return e.NewGroup(rec, q, l.Group, state.Subscription{Mode: l.Mode, Seed: l.Seed}, l.Conflation)
}
