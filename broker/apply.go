package broker

// Apply changes memory and nothing else. It cannot fail: plan has checked,
// and an event about something deleted meanwhile does nothing. Boot runs the
// same functions on the records of the log.

func (v *queueSet) apply(b *Broker, _ int64) {
	s := &b.state
	q := s.queues[v.id]
	if q == nil {
		q = &queue{id: v.id, queueKey: queueKey{v.tenant, v.name}, groups: map[string]*group{}}
		s.queues[v.id] = q
		s.names[q.queueKey] = q
		s.lastQueue = max(s.lastQueue, v.id)
	} else {
		b.label(q, false)
	}
	b.touchQueue(q)
	q.uuid, q.created, q.namespace, q.task = v.uuid, v.created, v.namespace, v.task
	q.implicit, q.options = v.implicit, v.options
	b.label(q, true)
	b.optionsChanged(q)
}

func (v *queueGone) apply(b *Broker, _ int64) {
	s := &b.state
	q := s.queues[v.id]
	if q == nil {
		return
	}
	b.touchQueue(q)
	b.label(q, false)
	for _, g := range q.groups {
		b.dropGroup(g)
	}
	for p := range s.partitionsOf(q) {
		b.dropPartition(p)
	}
	q.order = nil
	if q.deadLetterPartition != nil {
		b.dropPartition(q.deadLetterPartition)
	}
	for l := range q.deadLetters.all() {
		b.touchDeadLetter(l)
		delete(s.deadLetters, l.id)
		s.deadLetterIndex.remove(l)
	}
	q.deadLetters = deadLetterList{}
	delete(s.queues, q.id)
	if s.names[q.queueKey] == q {
		delete(s.names, q.queueKey)
	}
}

func (v *partitionNew) apply(b *Broker, _ int64) {
	s := &b.state
	q := s.queues[v.queue]
	s.lastPartition = max(s.lastPartition, v.id)
	if q == nil || s.partitions.get(v.id) != nil {
		return
	}
	p := b.insertPartition(partition{queue: q, name: v.name}, partitionMeta{
		id: v.id, uuid: v.uuid, created: v.created, lastUse: v.created,
	}, v.internal)
	b.touchPartition(p)
	b.notePartition(p, Traffic{PartitionsCreated: 1})
}

// insertPartition makes a partition findable and returns where it is.
func (b *Broker) insertPartition(made partition, meta partitionMeta, internal bool) *partition {
	s, q := &b.state, made.queue
	p := s.partitions.put(made, meta)
	if internal {
		p.ordinal = -1
		q.deadLetterPartition = p
		return p
	}
	p.ordinal = int32(len(q.order))
	q.order = append(q.order, p.id)
	q.byName.add(s.hashName(p.name), p.id)
	s.publicIDs.add(s.hashID(p.uuid), p.id)
	return p
}

func (v *partitionGone) apply(b *Broker, _ int64) {
	if p := b.state.partitions.get(v.id); p != nil {
		b.dropPartition(p)
	}
}

// dropPartition forgets a partition; its files are freed by the storage loop.
func (b *Broker) dropPartition(p *partition) {
	s := &b.state
	b.touchPartition(p)
	b.tracker.changed.gone = append(b.tracker.changed.gone, p)
	b.notePartition(p, Traffic{PartitionsDeleted: 1})
	b.forgetLeases(p)
	s.tailBytes.Add(-p.currentTail().bytes)
	b.unplaceRuns(p.runs())
	p.tail, p.many, p.cursors = nil, nil, cursorList{} // its neighbours may keep it in memory
	s.partitions.delete(p.id)
	if p.ordinal < 0 {
		return
	}
	s.publicIDs.remove(s.hashID(p.uuid), p.id)
	p.queue.byName.remove(s.hashName(p.name), p.id)
	p.queue.order[p.ordinal] = 0
	p.ordinal = -1
}

func (v *groupSet) apply(b *Broker, _ int64) {
	s := &b.state
	q := s.queues[v.queue]
	s.lastGroup = max(s.lastGroup, v.id)
	if q == nil {
		return
	}
	g := s.groups[v.id]
	isNew := g == nil
	if isNew {
		g = &group{id: v.id, queue: q, name: v.name}
		s.groups[v.id] = g
		q.groups[v.name] = g
	}
	b.touchGroup(g)
	g.created, g.mode, g.conflation = v.created, v.mode, v.conflation
	g.seed, g.seedMax, g.start, g.popped = v.seed, v.seedMax, v.start, v.popped
	if isNew {
		b.groupAppeared(g)
	} else {
		b.startSweep(q, g)
	}
}

func (v *groupGone) apply(b *Broker, _ int64) {
	if g := b.state.groups[v.id]; g != nil {
		b.dropGroup(g)
	}
}

// dropGroup forgets a group. Rows that name it stay in their partitions and
// count for nothing: numbers are never reused.
func (b *Broker) dropGroup(g *group) {
	b.touchGroup(g)
	b.groupVanished(g)
	delete(b.state.groups, g.id)
	if g.queue.groups[g.name] == g {
		delete(g.queue.groups, g.name)
	}
}

func (v *labelSet) apply(b *Broker, _ int64) {
	s := &b.state
	l := s.labels[v.labelKey]
	if v.gone {
		if l != nil {
			b.touchLabel(l)
			delete(s.labels, v.labelKey)
			b.labelVanished(l)
		}
		return
	}
	if l == nil {
		l = &label{labelKey: v.labelKey}
		l.d.stale = !b.live // its groups may have been deleted since
		s.labels[v.labelKey] = l
		b.labelAppeared(l)
	}
	b.touchLabel(l)
	l.mode, l.conflation, l.seed = v.mode, v.conflation, v.seed
}

func (v *pushed) apply(b *Broker, timestamp int64) {
	s := &b.state
	p := s.partitions.get(v.partition)
	if p == nil || v.first != p.end {
		return
	}
	b.touchPartition(p)
	b.seedCursors(p, timestamp)
	later := b.live && v.count > indexStep
	if s.extendTail(p, v.raw, v.count, timestamp, !later); later {
		b.indexLater(p, v.count)
	}
	p.lastPush = timestamp
	b.pushArrived(p, v.count)
}

// seedCursors gives a row to every group that wants what is pushed at stamp but
// nothing before: its implied cursor is the end of the partition now, and
// later only the disk could tell where that was.
func (b *Broker) seedCursors(p *partition, timestamp int64) {
	for _, g := range p.queue.groups {
		seed := g.seedFor(p)
		if p.ordinal < 0 || p.end == 0 || p.lastPush >= seed || timestamp < seed || p.cursors.find(g.id) != nil {
			continue
		}
		p.cursors.put(&cursor{group: g.id, committed: p.end - 1})
	}
}

func (v *cursorSet) apply(b *Broker, timestamp int64) {
	p := b.state.partitions.get(v.partition)
	g := b.state.groups[v.cursor.group]
	if p == nil || g == nil {
		return
	}
	b.touchPartition(p)
	if old := p.cursors.find(g.id); old != nil && old.inflight != nil {
		b.leaseDropped(p, g, old)
	}
	cur := v.cursor
	p.cursors.put(&cur)
	p.lastUse = timestamp
	if cur.inflight != nil && !cur.inflight.lease.IsZero() {
		b.leaseHeld(p, g, &cur)
	}
	b.cursorChanged(p, g)
}

func (v *logStart) apply(b *Broker, _ int64) {
	p := b.state.partitions.get(v.partition)
	if p == nil || v.start <= p.start {
		return
	}
	b.touchPartition(p)
	from := p.start
	p.start = min(v.start, p.end)
	b.payloadDied(p, from)
	b.noteRemoved(p, from)
	b.startMoved(p)
}

func (v *deadLettered) apply(b *Broker, timestamp int64) {
	s := &b.state
	q := s.queues[v.queue]
	if q == nil {
		return
	}
	l := &deadLetter{
		id: v.id, queue: q, group: v.group, partition: v.partition, offset: v.offset, storedAt: v.storedAt, failedAt: timestamp,
	}
	b.touchDeadLetter(l)
	b.insertDeadLetter(l)
	b.recordTraffic(q, timestamp, &Traffic{DeadLetters: 1})
}

// insertDeadLetter makes a dead letter findable.
func (b *Broker) insertDeadLetter(l *deadLetter) {
	if old := b.state.deadLetters[l.id]; old != nil { // a later file of a checkpoint replaces it
		b.removeDeadLetter(old)
	}
	b.state.deadLetters[l.id] = l
	b.state.deadLetterIndex.add(l)
	l.queue.deadLetters.add(l)
	if p := b.state.partitions.get(l.partition); p != nil {
		p.deadLetters++
	}
}

func (v *deadLetterGone) apply(b *Broker, _ int64) {
	if l := b.state.deadLetters[v.id]; l != nil {
		b.touchDeadLetter(l)
		b.removeDeadLetter(l)
	}
}

func (b *Broker) removeDeadLetter(l *deadLetter) {
	s := &b.state
	delete(s.deadLetters, l.id)
	s.deadLetterIndex.remove(l)
	l.queue.deadLetters.remove(l)
	if p := s.partitions.get(l.partition); p != nil {
		p.deadLetters--
	}
}

func (v *flagsSet) apply(b *Broker, _ int64) {
	b.state.maintenance, b.state.popMaintenance = v.maintenance, v.popMaintenance
	b.flagsChanged()
}

func (v *counted) apply(b *Broker, _ int64) {
	mine, add := b.state.totals.fields(), v.totals.fields()
	for i := range mine {
		*mine[i] += *add[i]
	}
}

func (v *spoolDrained) apply(b *Broker, _ int64) { b.state.spoolPosition = v.spoolPosition }
