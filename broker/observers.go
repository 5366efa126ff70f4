package broker

import "queend"

// observers passes the changes of the state on to the packages that derive something from it.
type observers struct{ b *Broker }

func (o observers) QueueChanging(q *queue) { o.b.delivery.queueChanging(q) }

func (o observers) QueueChanged(q *queue) {
	o.b.delivery.queueChanged(q)
	o.b.retention.optionsChanged(q)
}

func (o observers) PartitionAdded(p *partition) {
	o.b.traffic.notePartition(p, Traffic{PartitionsCreated: 1})
}

func (o observers) PartitionChanging(p *partition) { o.b.retention.partitionChanging(p) }

func (o observers) PartitionRemoving(p *partition) {
	o.b.traffic.notePartition(p, Traffic{PartitionsDeleted: 1})
	o.b.delivery.forgetLeases(p)
}

func (o observers) Appended(p *partition, n int) {
	o.b.traffic.notePush(p, n)
	o.b.store.tailGrew(p)
	o.b.retention.watchRetention(p)
	o.b.delivery.appended(p)
}

func (o observers) Trimmed(p *partition, from queend.Offset) {
	o.b.traffic.noteRemoved(p, from)
	o.b.delivery.updateAllGroups(p)
}

func (o observers) GroupChanged(g *group, isNew bool) {
	o.b.retention.groupsChanged(g.queue)
	o.b.delivery.groupChanged(g, isNew)
}

func (o observers) GroupRemoving(g *group) {
	o.b.retention.groupsChanged(g.queue)
	o.b.delivery.groupRemoving(g)
}

func (o observers) LabelAdded(l *label) { o.b.delivery.labelAdded(l) }

func (o observers) LabelRemoved(l *label) { o.b.delivery.labelRemoved(l) }

func (o observers) CursorChanged(p *partition, g *group, old, cur *cursor) {
	o.b.delivery.cursorChanged(p, g, old, cur)
}

func (o observers) DeadLetterAdded(l *deadLetter) {
	o.b.retention.deadLettersChanged(l.queue)
	o.b.traffic.recordTraffic(l.queue, l.failedAt, &Traffic{DeadLetters: 1})
}

func (o observers) DeadLetterRemoved(l *deadLetter) { o.b.retention.deadLettersChanged(l.queue) }

func (o observers) FlagsChanged() { o.b.delivery.flagsChanged() }
