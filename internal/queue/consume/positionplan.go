package consume

import (
	"cmp"
	"fmt"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// positionPlan adds the positions of a transaction to its record, after the acks and pushes. It needs
// no disk, because a position does not depend on the cursor that it replaces.
type positionPlan struct {
	svc    *Service
	tenant queend.ID
	rec    *state.Record

	// What the record creates, and the state therefore does not have yet. See readRecord.
	recordRead bool
	queues     map[string]queend.QueueID
	partitions map[nameInQueue]queend.PartitionID
	groups     map[nameInQueue]queend.GroupID

	activated map[queend.GroupID]bool
	metadata  map[cursorKey]string        // the metadata that the record has set so far
	cursors   map[cursorKey]*state.Cursor // and the cursors, or nil for those that it has removed
	refused   error                       // by the memory gate
}

// nameInQueue identifies a partition or a group.
type nameInQueue struct {
	queue queend.QueueID
	name  string
}

func (svc *Service) newPositionPlan(tenant queend.ID, rec *state.Record) *positionPlan {
	return &positionPlan{
		svc: svc, tenant: tenant, rec: rec,
		queues: map[string]queend.QueueID{}, partitions: map[nameInQueue]queend.PartitionID{}, groups: map[nameInQueue]queend.GroupID{},
		activated: map[queend.GroupID]bool{}, metadata: map[cursorKey]string{}, cursors: map[cursorKey]*state.Cursor{},
	}
}

// add plans one position (X12 to X15), or returns why it cannot.
func (x *positionPlan) add(pos *Position) *engine.Rollback {
	if invalid := pos.check(); invalid != nil {
		return invalid
	}
	queue := x.queue(pos.Queue)
	if queue == 0 {
		return &engine.Rollback{Reason: reasonQueueNotFound, Text: fmt.Sprintf("queue %q does not exist", pos.Queue)}
	}
	partition, group := nameInQueue{queue, cmp.Or(pos.Partition, state.DefaultPartition)}, nameInQueue{queue, pos.Group}
	if q := x.svc.state.Queues[queue]; namesJobs(q, partition.name) {
		return &engine.Rollback{Reason: reasonBadRequest, Text: "a position " + needsOrder(q, partition.name)}
	}
	at := cursorKey{x.partition(partition), x.group(group)}
	if pos.Forget {
		x.forget(at)
		return nil
	}
	if at.group == 0 {
		sub, err := x.svc.subscribe(&PopRequest{Group: pos.Group, Mode: pos.Mode}, x.rec.Timestamp)
		if err != nil {
			return &engine.Rollback{Reason: reasonBadRequest, Text: err.Error()}
		}
		if q := x.svc.state.Queues[queue]; q != nil && x.refused == nil {
			x.refused = x.svc.engine.Memory.CheckNewGroup(q)
		}
		ev := x.svc.engine.NewGroup(x.rec, queue, pos.Group, sub, false)
		x.refused = cmp.Or(x.refused, x.svc.engine.Memory.AddGroupSet(x.rec, ev))
		at.group, x.groups[group] = ev.ID, ev.ID
	}
	if at.partition == 0 {
		if x.refused == nil && x.svc.engine.Memory.AllowanceFor(x.rec) == 0 {
			x.refused = x.svc.engine.Memory.Refusal(pos.Queue)
		}
		ev := x.svc.engine.NewPartition(x.rec, queue, partition.name)
		x.rec.AddPartition(ev, x.svc.engine.FirstOffset(x.svc.state.Queues[queue]))
		at.partition, x.partitions[partition] = ev.ID, ev.ID
	}
	stored, refusal := x.storedMetadata(pos)
	if refusal != "" {
		return &engine.Rollback{Reason: reasonBadRequest, Text: refusal}
	}
	x.set(at, group, pos.Offset, stored)
	return nil
}

// storedMetadata returns the metadata of a position as its queue stores it, or why it cannot be stored.
func (x *positionPlan) storedMetadata(pos *Position) (stored, refusal string) {
	encrypts := pos.Metadata != "" && x.svc.state.Encrypts(x.tenant, pos.Queue) &&
		x.svc.engine.IsUpgraded() // an older member of a cluster would not decrypt it
	if encryption.IsMarked([]byte(pos.Metadata)) {
		return "", "metadata must not be a blank followed by an encryption envelope"
	}
	value, _, refusal := x.svc.producer.ProtectValue(encrypts, []byte(pos.Metadata), nil)
	return string(value), refusal
}

// set replaces a cursor as a seek does, which ends its lease and its retries (X14).
func (x *positionPlan) set(at cursorKey, group nameInQueue, offset queend.Offset, text string) {
	if g := x.svc.state.Groups[at.group]; g != nil && !g.Popped && !x.activated[g.ID] {
		x.refused = cmp.Or(x.refused, x.svc.engine.Memory.AddGroupSet(x.rec, g.Activation()))
		x.activated[g.ID] = true
	}
	metadata, planned := x.metadata[at]
	if p := x.svc.state.Partitions.Get(at.partition); p != nil && !planned {
		metadata = p.Metadata(at.group)
	}
	x.move(at, group, offset)
	if len(text) > len(metadata) {
		x.refused = cmp.Or(x.refused, x.svc.engine.Memory.CheckRoomFor("the metadata of positions", x.rec))
	}
	if metadata != text {
		x.rec.Add(&state.MetadataSet{Partition: at.partition, Group: at.group, Text: text})
		x.metadata[at] = text
	}
}

// move sets a cursor, which skips the pending messages before it, and those that are yet to be pushed there (J1).
func (x *positionPlan) move(at cursorKey, group nameInQueue, next queend.Offset) {
	q := cmp.Or(x.svc.state.Queues[group.queue], &state.Queue{ID: group.queue})
	g := cmp.Or(x.svc.state.Groups[at.group], &state.Group{ID: at.group, Name: group.name, Queue: q})
	p := cmp.Or(x.svc.state.Partitions.Get(at.partition), &state.Partition{ID: at.partition, Queue: q})
	before, planned := x.cursors[at]
	if !planned {
		before = p.Cursors.Find(g.ID)
	}
	if before == nil { // the group may begin later, but has skipped those messages too
		before = &state.Cursor{Group: g.ID, Committed: queend.NoOffset}
	}
	x.cursors[at] = new(before.SetTo(g.ID, next))
	outcome.Finish(x.svc.engine, x.rec, &outcome.Step{
		Group: g, Partition: p, Before: before, Cursor: x.cursors[at], Kind: outcome.Skipped,
	})
	if next > p.End {
		outcome.For(x.svc.engine, x.rec, g).MarkLeap()
	}
}

// forget does not check that there is a cursor, because an ack or a push in the record may create one.
func (x *positionPlan) forget(at cursorKey) {
	if at.partition != 0 && at.group != 0 {
		x.keepCompleted(at)
		x.rec.Add(&state.CursorGone{Partition: at.partition, Group: at.group})
		x.metadata[at], x.cursors[at] = "", nil
	}
}

// keepCompleted moves the completed range of a cursor to an entry, because the group may now start after it (J2).
func (x *positionPlan) keepCompleted(at cursorKey) {
	g, p := x.svc.state.Groups[at.group], x.svc.state.Partitions.Get(at.partition)
	cur, planned := x.cursors[at]
	if !planned && p != nil {
		cur = p.Cursors.Find(at.group)
	}
	if g != nil && cur != nil {
		w := outcome.For(x.svc.engine, x.rec, g)
		w.AddRange(outcome.Completed, at.partition, cur.Completed.From, cur.Completed.End)
	}
}

// queue, partition and group return a number from the state or the record, or 0.

func (x *positionPlan) queue(name string) queend.QueueID {
	if q := x.svc.state.Queue(x.tenant, name); q != nil {
		return q.ID
	}
	x.readRecord()
	return x.queues[name]
}

func (x *positionPlan) partition(key nameInQueue) queend.PartitionID {
	if q := x.svc.state.Queues[key.queue]; q != nil {
		if p := x.svc.state.Partition(q, key.name); p != nil {
			return p.ID
		}
	}
	x.readRecord()
	return x.partitions[key]
}

func (x *positionPlan) group(key nameInQueue) queend.GroupID {
	if q := x.svc.state.Queues[key.queue]; q != nil && q.Groups[key.name] != nil {
		return q.Groups[key.name].ID
	}
	x.readRecord()
	return x.groups[key]
}

// readRecord finds the queues and partitions that the transaction's pushes create, and the groups that
// labels register on those queues. It decodes the record at most once, and only if that creates any.
func (x *positionPlan) readRecord() {
	if x.recordRead {
		return
	}
	x.recordRead = true
	if x.rec.Queues+x.rec.Partitions == 0 {
		return
	}
	x.rec.EachEvent(func(ev state.Event) {
		switch ev := ev.(type) {
		case *state.QueueSet:
			if ev.Tenant == x.tenant {
				x.queues[ev.Name] = ev.ID
			}
		case *state.PartitionNew:
			if !ev.Internal {
				x.partitions[nameInQueue{ev.Queue, ev.Name}] = ev.ID
			}
		case *state.GroupSet:
			x.groups[nameInQueue{ev.Queue, ev.Name}] = ev.ID
		}
	})
}
