package broker

import (
	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
)

// observers forwards state changes to the packages that keep derived data.
type observers struct{ b *Broker }

func (o observers) QueueChanging(q *state.Queue) {
	o.b.delivery.QueueChanging(q)
	o.b.capacity.QueueChanging(q)
	o.b.Jobs.Endings.QueueChanging(q)
	o.b.Timers.BacklogChanging(q)
}

func (o observers) QueueChanged(q *state.Queue) {
	traffic.NoteChange(q)
	o.b.delivery.QueueChanged(q)
	o.b.retention.OptionsChanged(q)
	o.b.capacity.QueueChanged(q)
	o.b.Consumer.Timeouts.QueueChanged(q)
}

// FirstAnnotated may shorten the idle time of partitions (engine.IsSQSFIFO).
func (o observers) FirstAnnotated(q *state.Queue) { o.b.retention.OptionsChanged(q) }

func (o observers) PartitionAdded(p *state.Partition) {
	o.b.Traffic.NotePartition(p, traffic.Traffic{PartitionsCreated: 1})
	o.b.retention.Watch(p)
}

func (o observers) PartitionChanging(p *state.Partition) {
	traffic.NoteChange(p.Queue)
	o.b.retention.PartitionChanging(p)
	o.b.capacity.PartitionChanging(p)
	o.b.Timers.BacklogChanging(p.Queue)
}

func (o observers) PartitionRemoving(p *state.Partition) {
	o.b.Traffic.NotePartition(p, traffic.Traffic{PartitionsDeleted: 1})
	o.b.delivery.PartitionRemoving(p)
	o.b.Streams.PartitionRemoving()
	o.b.Jobs.Watches.Changed(p, "", 0, p.End)
	o.b.Jobs.Endings.Passed(p, 0, p.End)
}

func (o observers) PartitionPacking(p *state.Partition) { o.b.delivery.PartitionPacking(p) }

func (o observers) Appended(p *state.Partition, n int) {
	o.b.Traffic.NotePush(p, n)
	o.b.Store.Flusher.TailGrew(p)
	o.b.retention.Appended(p, n)
	o.b.capacity.Appended(p)
	o.b.delivery.Appended(p)
}

func (o observers) Trimmed(p *state.Partition, from queend.Offset) {
	o.b.Traffic.NoteRemoved(p, from)
	o.b.Jobs.Watches.Changed(p, "", from, p.Start)
	o.b.Jobs.Endings.Passed(p, from, p.Start)
	if p.Empty() {
		o.b.retention.Watch(p)
	}
	o.b.delivery.UpdateAllGroups(p)
}

func (o observers) Offloaded(p *state.Partition) { o.b.retention.Watch(p) }

func (o observers) Reserved(p *state.Partition) { o.b.delivery.UpdateAllGroups(p) }

func (o observers) GroupChanged(g *state.Group, isNew bool) {
	o.groupsChanged(g.Queue)
	o.b.delivery.GroupChanged(g, isNew)
}

func (o observers) GroupRemoving(g *state.Group) {
	o.groupsChanged(g.Queue)
	o.b.delivery.GroupRemoving(g)
	o.b.Losses.GroupRemoving(g)
}

func (o observers) groupsChanged(q *state.Queue) {
	traffic.NoteChange(q)
	o.b.retention.GroupsChanged(q)
	o.b.capacity.GroupsChanged(q)
	o.b.Jobs.Watches.GroupsChanged(q)
	o.b.Jobs.Endings.QueueChanging(q)
	o.b.Timers.BacklogChanging(q)
}

func (o observers) LabelAdded(l *state.Label) { o.b.delivery.LabelAdded(l) }

func (o observers) LabelRemoved(l *state.Label) { o.b.delivery.LabelRemoved(l) }

func (o observers) FlowChanged(f *state.Flow) {
	traffic.NoteChange(f.Queue)
	o.b.delivery.FlowChanged(f)
}

func (o observers) FlowKeyChanged(f *state.Flow, key string) {
	traffic.NoteChange(f.Queue)
	o.b.delivery.FlowKeyChanged(f, key)
}

func (o observers) FlowRemoved(f *state.Flow) {
	traffic.NoteChange(f.Queue)
	o.b.delivery.FlowRemoved(f)
}

func (o observers) CursorChanged(p *state.Partition, g *state.Group, old, cur *state.Cursor) {
	o.b.delivery.CursorChanged(p, g, old, cur)
	o.b.Losses.CursorChanged(p, g, old, cur)
	o.b.Jobs.Watches.CursorChanged(p, g, old, cur)
	o.b.Jobs.Endings.CursorChanged(p, old, cur)
}

func (o observers) SpanSplit(p *state.Partition, g *state.Group, whole, left, right *state.JobSpan) {
	o.b.delivery.SpanSplit(p, g, whole, left, right)
}

func (o observers) SpansReplaced(p *state.Partition, g *state.Group, replaced []*state.JobSpan, span *state.JobSpan) {
	o.b.delivery.SpansReplaced(p, g, replaced, span)
	o.b.Losses.SpansReplaced(p, g, replaced, span)
}

func (o observers) JobsChanged(p *state.Partition, g *state.Group, changes []state.JobSpan, finished int64) {
	o.b.Jobs.Watches.JobsChanged(p, g, changes)
	o.b.Jobs.Endings.JobsChanged(p, changes)
	o.b.delivery.JobsChanged(p, g, finished)
}

func (o observers) DeadLetterAdded(l *state.DeadLetter) {
	traffic.NoteChange(l.Queue)
	o.b.retention.DeadLettersChanged(l.Queue)
	o.b.Traffic.Record(l.Queue, l.FailedAt, &traffic.Traffic{DeadLetters: 1})
}

func (o observers) DeadLetterRemoved(l *state.DeadLetter) {
	traffic.NoteChange(l.Queue)
	o.b.retention.DeadLettersChanged(l.Queue)
	o.b.Jobs.Endings.DeadLetterRemoved(l)
}

func (o observers) FlagsChanged() {
	o.b.delivery.FlagsChanged()
	o.b.Timers.Wake()
}

func (o observers) TimerAdded(t *state.Timer) {
	o.b.Timers.Added(t.FiresAt(o.b.Engine.State.Clock.Offset()))
	o.b.Jobs.Watches.TimerChanged(t.Key)
	o.b.Jobs.Endings.TimerAdded(t)
}

func (o observers) TimerRemoved(key state.Key) {
	o.b.Jobs.Watches.TimerChanged(key)
	o.b.Jobs.Endings.TimerRemoved(key)
}

func (o observers) Cancelled(key *state.AnnotationKey) {
	o.b.Jobs.Watches.Cancelled(key)
	o.b.Jobs.Endings.Cancelled(key)
}

func (o observers) RunPlaced(run *state.Run) { o.b.Jobs.Endings.Placed(run) }

func (o observers) ClockStepped() { o.b.Timers.ClockStepped() }
