package outcome

import (
	"bytes"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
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

// Add adds entries that concern one job each.
func (w Writer) Add(entries ...Entry) {
	for len(entries) > 0 {
		n := 1
		for n < len(entries) && entries[n].Kind == entries[0].Kind {
			n++
		}
		w.push(contents[entries[0].Kind], entries[:n], (*Entry).key)
		entries = entries[n:]
	}
}

// AddRange adds one outcome for the messages in [from, end), without their ids.
func (w Writer) AddRange(kind Kind, p queend.PartitionID, from, end queend.Offset) {
	from = max(from, 0)
	if from >= end {
		return
	}
	entry := []Entry{{Kind: kind, Job: Job{At: state.Address{Partition: p, Offset: from}}, End: end}}
	level := levelOf(end - from)
	first, last := blockKey(p, from, level), blockKey(p, end-1, level)
	w.push(rangeContent, entry, func(*Entry) []byte { return first })
	if !bytes.Equal(first, last) {
		w.push(rangeContent, entry, func(*Entry) []byte { return last })
	}
}

// maxPendingRanges bounds the ranges that one call of AddPending tells apart.
const maxPendingRanges = state.MaxDoneRanges + 1

// AddPending is AddRange for those messages in [from, end) that are pending at a position. Those that are
// cancelled stay so.
func (w Writer) AddPending(kind Kind, p *state.Partition, pos delivery.Position, from, end queend.Offset) {
	examined := w.AddCancelled(p, pos, from, end)
	w.AddRange(Unknown, p.ID, examined, end)
	end = examined
	for range maxPendingRanges {
		first, after := pos.NextPending(w.group, p, from)
		if first >= min(after, end) {
			return
		}
		w.AddRange(kind, p.ID, first, min(after, end))
		from = after
	}
	touched := min(max(from, pos.DoneEnd()), end)
	w.AddRange(Unknown, p.ID, from, touched)
	w.AddRange(kind, p.ID, touched, end)
}

// maxCancelBytes is the size of a record from which AddCancelled adds nothing more.
const maxCancelBytes = 4 << 20

// AddCancelled adds the outcomes of the cancelled messages in [from, end) that are pending at a position. They outrank
// a range in the same record. It returns end, or the first message for which the record has no room.
func (w Writer) AddCancelled(p *state.Partition, pos delivery.Position, from, end queend.Offset) queend.Offset {
	for {
		annotation, found := w.engine.State.FirstCancel(p, w.group, from, end)
		if !found {
			return end
		}
		off := annotation.At.Offset
		switch first, after := pos.NextPending(w.group, p, off); {
		case first >= after:
			return end
		case first > off:
			from = first
		case w.rec.Size() > maxCancelBytes:
			return off
		default:
			w.Add(CancelledBy(&annotation, p, new(pos.Standing(p, off))))
			from = off + 1
		}
	}
}

// AddMove adds the outcomes of setting a cursor to a target, which passes the pending messages before it and makes all
// later ones pending.
func (w Writer) AddMove(p *state.Partition, pos delivery.Position, target queend.Offset) {
	w.AddPending(Skipped, p, pos, 0, target)
	w.AddRange(Reopened, p.ID, target, min(pos.DoneEnd(), p.End))
}

// MarkGap notes that the outcome of a message without an entry can no longer be derived, if it was pushed until now.
func (w Writer) MarkGap() { w.mark(gapContent) }

// positionPeriod is how far ahead the doubt of a position reaches, so that most positions add no entry.
const positionPeriod = state.Hour

// MarkPositionGap is MarkGap for a client that moves its own cursors.
func (w Writer) MarkPositionGap() {
	outcomePartition := outcomePartitionOf(w.engine.State, w.group, positionContent)
	isRecent := outcomePartition != nil && w.rec.Timestamp <= outcomePartition.LastPush+positionPeriod
	slots := w.rec.OutcomeSlots[w.group.Queue.ID]
	isPlanned := slots != nil && slots.Next[state.OutcomePartitionName(positionContent, w.group.Name)] != nil
	if !isRecent && !isPlanned {
		w.mark(positionContent)
	}
}

// MarkEndlessGap is MarkGap for a position beyond the end of a partition, which passes messages whenever they are
// pushed.
func (w Writer) MarkEndlessGap() {
	if outcomePartition := outcomePartitionOf(w.engine.State, w.group, leapContent); outcomePartition == nil ||
		outcomePartition.LastPush < w.group.Created {
		w.mark(leapContent)
	}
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
		For(e, rec, AllGroups(q)).mark(raiseOutcomePartition)
	}
}

// outcomeQueueOptions make retention trim the outcome partitions, and the dedup index cover them.
func outcomeQueueOptions(o *state.Options) state.Options {
	seconds := o.ResultRetention() / state.Second
	return state.Options{MaxWaitTimeSeconds: seconds, DedupWindowSeconds: seconds}
}

func (w Writer) mark(content string) { w.push(content, []Entry{{Kind: Unknown}}, (*Entry).key) }

// push appends entries to an outcome partition in one event.
func (w Writer) push(content string, entries []Entry, key func(*Entry) []byte) {
	slot := w.nextSlot(state.OutcomePartitionName(content, w.group.Name))
	state.AppendPushed(&w.rec.Encoder, slot.Partition, slot.Offset, len(entries))
	var body codec.Encoder
	for i := range entries {
		body.Buf = body.Buf[:0]
		entries[i].encode(&body, w.group.ID)
		codec.AppendMessage(&w.rec.Encoder, &segment.Message{TxnID: key(&entries[i]), Payload: body.Buf})
	}
	slot.Offset += queend.Offset(len(entries))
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

// Ended returns an entry for a job with what its group knew of it.
func Ended(kind Kind, p *state.Partition, off queend.Offset, id []byte, job *state.JobState) Entry {
	return Entry{
		Kind: kind, Job: JobAt(p, off, id), Attempts: int64(job.Deliveries), Failures: int64(job.Failures),
		Worker: job.Worker.String(), Error: job.Error.String(),
	}
}

// CancelledBy is Ended for the job of an annotation.
func CancelledBy(annotation *state.JobAnnotation, p *state.Partition, job *state.JobState) Entry {
	return Ended(Cancelled, p, annotation.At.Offset, []byte(annotation.TxnID), job)
}
