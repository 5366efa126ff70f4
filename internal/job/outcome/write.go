package outcome

import (
	"slices"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// Writer adds the outcomes of one group to a record. The caller holds the lock.
type Writer struct {
	engine *engine.Engine
	rec    *state.Record
	group  *state.Group
}

// For returns the Writer of a group. It uses only the number, the name and the queue, so the record may create them.
func For(e *engine.Engine, rec *state.Record, g *state.Group) Writer { return Writer{e, rec, g} }

// AllGroups stands for every group of a queue, present or future.
func AllGroups(q *state.Queue) *state.Group { return &state.Group{Queue: q} }

// Add adds entries that concern one job each. The end of a message belongs into the Step that passes it instead.
func (w Writer) Add(entries ...Entry) {
	version := w.version()
	for rest := entries; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Kind == rest[0].Kind {
			n++
		}
		w.push(contents[rest[0].Kind], rest[:n], func(x *Entry) []byte { return x.key(version) })
		rest = rest[n:]
	}
	w.addNames(entries)
}

// AddRange adds one end for the messages in [from, end) that no Step can have, because they have ended
// in another broker.
func (w Writer) AddRange(kind Kind, p queend.PartitionID, from, end queend.Offset) {
	if from < end {
		w.addRange(new(rangeEntry(kind, p, from, end)))
	}
}

func (w Writer) addRange(x *Entry) {
	level := levelOf(x.End - x.At.Offset)
	partition := state.OutcomePartitionName(w.rangeContent(x.Kind), w.group.Name)
	w.pushOne(partition, x, blockKey(x.At.Partition, x.At.Offset, level))
	if last := x.End - 1; blockOf(last, level) != blockOf(x.At.Offset, level) {
		w.pushOne(partition, x, blockKey(x.At.Partition, last, level))
	}
}

func (w Writer) rangeContent(kind Kind) string {
	isUnseen := kind == Skipped || kind == Unknown
	switch {
	case kind == Restored:
		return contents[Restored]
	case kind == Completed, kind == Suspended:
		return usualRanges
	case isUnseen && w.version() == format7Entry: // an older member would not look there
		return usualRanges
	}
	return unusualRanges
}

func (w Writer) version() byte {
	if w.engine.IsUpgraded() {
		return format7Entry
	}
	return format6Entry
}

// FollowOptions gives the outcomes of a queue the retention of its new options.
func FollowOptions(e *engine.Engine, rec *state.Record, q *state.Queue, o *state.Options) {
	hidden := e.State.OutcomeQueueOf(q)
	if hidden == nil || hidden.Options == outcomeQueueOptions(o) {
		return
	}
	ev := hidden.Event()
	ev.Options = outcomeQueueOptions(o)
	rec.Add(ev)
	if o.ResultRetention() > q.Options.ResultRetention() {
		For(e, rec, AllGroups(q)).mark(raiseContent)
	}
}

// outcomeQueueOptions make retention trim the outcome partitions, and the dedup index cover them.
func outcomeQueueOptions(o *state.Options) state.Options {
	seconds := o.ResultRetention() / state.Second
	return state.Options{MaxWaitTimeSeconds: seconds, DedupWindowSeconds: seconds}
}

// push appends entries to an outcome partition in one event.
func (w Writer) push(content string, entries []Entry, key func(*Entry) []byte) {
	w.beginEvent(state.OutcomePartitionName(content, w.group.Name), len(entries))
	var body codec.Encoder
	for i := range entries {
		w.appendEntry(&body, &entries[i], key(&entries[i]))
	}
}

// pushOne is push for one entry, and takes the name of the partition.
func (w Writer) pushOne(partition string, x *Entry, key []byte) {
	w.beginEvent(partition, 1)
	w.appendEntry(&codec.Encoder{}, x, key)
}

func (w Writer) beginEvent(partition string, entries int) {
	slot := w.nextSlot(partition)
	state.AppendPushed(&w.rec.Encoder, slot.Partition, slot.Offset, entries)
	slot.Offset += queend.Offset(entries)
}

func (w Writer) appendEntry(body *codec.Encoder, x *Entry, key []byte) {
	body.Buf = slices.Grow(body.Buf[:0], 64) // enough for a range
	x.encode(body, w.version(), w.group.ID)
	codec.AppendMessage(&w.rec.Encoder, &segment.Message{TxnID: key, Payload: body.Buf})
}

// nextSlot returns where the record's next entry of an outcome partition goes. It creates the queue and the outcome
// partition on first use.
func (w Writer) nextSlot(name string) *state.Address {
	hidden := w.engine.State.OutcomeQueueOf(w.group.Queue)
	slots := w.slots(hidden)
	if slot := slots.Next[name]; slot != nil {
		return slot
	}
	var outcomePartition *state.Partition
	if hidden != nil {
		outcomePartition = w.engine.State.Partition(hidden, name)
	}
	if outcomePartition != nil {
		slots.Next[name] = &state.Address{Partition: outcomePartition.ID, Offset: outcomePartition.End}
	} else {
		ev := w.engine.NewPartition(w.rec, slots.Queue, name)
		w.rec.Add(ev)
		slots.Next[name] = &state.Address{Partition: ev.ID}
	}
	return slots.Next[name]
}

func (w Writer) slots(hidden *state.Queue) *state.OutcomeSlots {
	owner := w.group.Queue
	if slots := w.rec.OutcomeSlots[owner.ID]; slots != nil {
		return slots
	}
	slots := &state.OutcomeSlots{Next: map[string]*state.Address{}}
	if hidden != nil {
		slots.Queue = hidden.ID
	} else {
		key := state.OutcomeQueueKey(owner.ID)
		ev := w.engine.AddQueue(w.rec, key.Tenant, key.Name)
		ev.Namespace, ev.Task, ev.Options = "", "", outcomeQueueOptions(&owner.Options)
		w.rec.Add(ev)
		slots.Queue = ev.ID
	}
	if w.rec.OutcomeSlots == nil {
		w.rec.OutcomeSlots = map[queend.QueueID]*state.OutcomeSlots{}
	}
	w.rec.OutcomeSlots[owner.ID] = slots
	return slots
}
