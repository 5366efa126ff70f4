package broker

import "queend"

// observers passes the changes of the state on to the packages that derive something from it.
type observers struct{ b *Broker }

func (o observers) QueueChanging(q *queue) { o.b.queueChanging(q) }

func (o observers) QueueChanged(q *queue) {
	o.b.queueChanged(q)
	o.b.optionsChanged(q)
}

func (o observers) PartitionAdded(p *partition) { o.b.notePartition(p, Traffic{PartitionsCreated: 1}) }

func (o observers) PartitionChanging(p *partition) { o.b.partitionChanging(p) }

func (o observers) PartitionRemoving(p *partition) {
	o.b.notePartition(p, Traffic{PartitionsDeleted: 1})
	o.b.forgetLeases(p)
}

func (o observers) Appended(p *partition, n int) {
	o.b.notePush(p, n)
	o.b.tailGrew(p)
	o.b.watchRetention(p)
	o.b.appended(p)
}

func (o observers) Trimmed(p *partition, from queend.Offset) {
	o.b.noteRemoved(p, from)
	o.b.updateAllGroups(p)
}

func (o observers) GroupChanged(g *group, isNew bool) {
	o.b.groupsChanged(g.queue)
	o.b.groupChanged(g, isNew)
}

func (o observers) GroupRemoving(g *group) {
	o.b.groupsChanged(g.queue)
	o.b.groupRemoving(g)
}

func (o observers) LabelAdded(l *label) { o.b.labelAdded(l) }

func (o observers) LabelRemoved(l *label) { o.b.labelRemoved(l) }

func (o observers) CursorChanged(p *partition, g *group, old, cur *cursor) {
	o.b.cursorChanged(p, g, old, cur)
}

func (o observers) DeadLetterAdded(l *deadLetter) {
	o.b.deadLettersChanged(l.queue)
	o.b.recordTraffic(l.queue, l.failedAt, &Traffic{DeadLetters: 1})
}

func (o observers) DeadLetterRemoved(l *deadLetter) { o.b.deadLettersChanged(l.queue) }

func (o observers) FlagsChanged() { o.b.flagsChanged() }
