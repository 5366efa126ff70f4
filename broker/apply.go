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
	q.implicit, q.opts = v.implicit, v.opts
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
	if q.dlq != nil {
		b.dropPartition(q.dlq)
	}
	for l := range q.letters.all() {
		b.touchLetter(l)
		delete(s.dead, l.id)
		s.letters.remove(l)
	}
	q.letters = letterList{}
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
	p := b.insertPartition(partition{q: q, name: v.name}, facts{
		id: v.id, uuid: v.uuid, created: v.created, lastUse: v.created,
	}, v.internal)
	b.touchPartition(p)
	b.notePartition(p, Traffic{PartitionsCreated: 1})
}

// insertPartition makes a partition findable and returns where it is.
func (b *Broker) insertPartition(made partition, f facts, internal bool) *partition {
	s, q := &b.state, made.q
	p := s.partitions.put(made, f)
	if internal {
		p.ord = -1
		q.dlq = p
		return p
	}
	p.ord = int32(len(q.order))
	q.order = append(q.order, p.id)
	q.parts.add(s.hashName(p.name), p.id)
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
	s.tailBytes.Add(-p.inMemory().bytes)
	b.unplaceRuns(p.runs())
	p.tail, p.many, p.rows = nil, nil, rows{} // its neighbours may keep it in memory
	s.partitions.delete(p.id)
	if p.ord < 0 {
		return
	}
	s.publicIDs.remove(s.hashID(p.uuid), p.id)
	p.q.parts.remove(s.hashName(p.name), p.id)
	p.q.order[p.ord] = 0
	p.ord = -1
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
		g = &group{id: v.id, q: q, name: v.name}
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
	if g.q.groups[g.name] == g {
		delete(g.q.groups, g.name)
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

func (v *pushed) apply(b *Broker, stamp int64) {
	s := &b.state
	p := s.partitions.get(v.partition)
	if p == nil || v.first != p.end {
		return
	}
	b.touchPartition(p)
	b.seedRows(p, stamp)
	later := b.live && v.count > indexStep
	if s.extendTail(p, v.raw, v.count, stamp, !later); later {
		b.indexLater(p, v.count)
	}
	p.lastTime = stamp
	b.pushArrived(p, v.count)
}

// seedRows gives a row to every group that wants what is pushed at stamp but
// nothing before: its implied cursor is the end of the partition now, and
// later only the disk could tell where that was.
func (b *Broker) seedRows(p *partition, stamp int64) {
	for _, g := range p.q.groups {
		seed := g.seedFor(p)
		if p.ord < 0 || p.end == 0 || p.lastTime >= seed || stamp < seed || p.rows.find(g.id) != nil {
			continue
		}
		p.rows.put(&row{group: g.id, committed: p.end - 1})
	}
}

func (v *rowSet) apply(b *Broker, stamp int64) {
	p := b.state.partitions.get(v.partition)
	g := b.state.groups[v.row.group]
	if p == nil || g == nil {
		return
	}
	b.touchPartition(p)
	if old := p.rows.find(g.id); old != nil && old.lane != nil {
		b.leaseDropped(p, g, old)
	}
	r := v.row
	p.rows.put(&r)
	p.lastUse = stamp
	if r.lane != nil && !r.lane.lease.IsZero() {
		b.leaseHeld(p, g, &r)
	}
	b.rowChanged(p, g)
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

func (v *deadLettered) apply(b *Broker, stamp int64) {
	s := &b.state
	q := s.queues[v.queue]
	if q == nil {
		return
	}
	l := &deadLetter{
		id: v.id, q: q, group: v.group, part: v.partition, offset: v.offset, at: v.at, failedAt: stamp,
	}
	b.touchLetter(l)
	b.insertLetter(l)
	b.note(q, stamp, &Traffic{DeadLetters: 1})
}

// insertLetter makes a dead letter findable.
func (b *Broker) insertLetter(l *deadLetter) {
	if old := b.state.dead[l.id]; old != nil { // a later file of a checkpoint replaces it
		b.removeLetter(old)
	}
	b.state.dead[l.id] = l
	b.state.letters.add(l)
	l.q.letters.add(l)
	if p := b.state.partitions.get(l.part); p != nil {
		p.letters++
	}
}

func (v *deadLetterGone) apply(b *Broker, _ int64) {
	if l := b.state.dead[v.id]; l != nil {
		b.touchLetter(l)
		b.removeLetter(l)
	}
}

func (b *Broker) removeLetter(l *deadLetter) {
	s := &b.state
	delete(s.dead, l.id)
	s.letters.remove(l)
	l.q.letters.remove(l)
	if p := s.partitions.get(l.part); p != nil {
		p.letters--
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

func (v *spoolDrained) apply(b *Broker, _ int64) { b.state.spool = v.spoolPlace }
