package broker

// Apply changes memory and nothing else. It cannot fail: plan has checked,
// and an event about something deleted meanwhile does nothing. Boot runs the
// same functions on the records of the log.

func (v *queueSet) apply(s *state, _ int64) {
	q := s.queues[v.id]
	if q == nil {
		q = &queue{id: v.id, queueKey: queueKey{v.tenant, v.name}, groups: map[string]*group{}}
		s.queues[v.id] = q
		s.names[q.queueKey] = q
		s.lastQueue = max(s.lastQueue, v.id)
	} else {
		s.observer.QueueChanging(q)
	}
	s.touchQueue(q)
	q.uuid, q.created, q.namespace, q.task = v.uuid, v.created, v.namespace, v.task
	q.implicit, q.options = v.implicit, v.options
	s.observer.QueueChanged(q)
}

func (v *queueGone) apply(s *state, _ int64) {
	q := s.queues[v.id]
	if q == nil {
		return
	}
	s.touchQueue(q)
	s.observer.QueueChanging(q)
	for _, g := range q.groups {
		s.dropGroup(g)
	}
	for p := range s.partitionsOf(q) {
		s.dropPartition(p)
	}
	q.order = nil
	if q.deadLetterPartition != nil {
		s.dropPartition(q.deadLetterPartition)
	}
	for l := range q.deadLetters.all() {
		s.touchDeadLetter(l)
		delete(s.deadLetters, l.id)
		s.deadLetterIndex.remove(l)
	}
	q.deadLetters = deadLetterList{}
	delete(s.queues, q.id)
	if s.names[q.queueKey] == q {
		delete(s.names, q.queueKey)
	}
}

func (v *partitionNew) apply(s *state, _ int64) {
	q := s.queues[v.queue]
	s.lastPartition = max(s.lastPartition, v.id)
	if q == nil || s.partitions.get(v.id) != nil {
		return
	}
	p := s.insertPartition(partition{queue: q, name: v.name}, partitionMeta{
		id: v.id, uuid: v.uuid, created: v.created, lastUse: v.created,
	}, v.internal)
	s.touchPartition(p)
	s.observer.PartitionAdded(p)
}

// insertPartition makes a partition findable and returns where it is.
func (s *state) insertPartition(made partition, meta partitionMeta, internal bool) *partition {
	q := made.queue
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

func (v *partitionGone) apply(s *state, _ int64) {
	if p := s.partitions.get(v.id); p != nil {
		s.dropPartition(p)
	}
}

// dropPartition forgets a partition; its files are freed by the storage loop.
func (s *state) dropPartition(p *partition) {
	s.touchPartition(p)
	s.tracker.changed.gone = append(s.tracker.changed.gone, p)
	s.observer.PartitionRemoving(p)
	s.tailBytes.Add(-p.currentTail().bytes)
	s.dropRuns(p.runs())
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

func (v *groupSet) apply(s *state, _ int64) {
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
	s.touchGroup(g)
	g.created, g.mode, g.conflation = v.created, v.mode, v.conflation
	g.seed, g.seedMax, g.start, g.popped = v.seed, v.seedMax, v.start, v.popped
	s.observer.GroupChanged(g, isNew)
}

func (v *groupGone) apply(s *state, _ int64) {
	if g := s.groups[v.id]; g != nil {
		s.dropGroup(g)
	}
}

// dropGroup forgets a group. Rows that name it stay in their partitions and
// count for nothing: numbers are never reused.
func (s *state) dropGroup(g *group) {
	s.touchGroup(g)
	s.observer.GroupRemoving(g)
	delete(s.groups, g.id)
	if g.queue.groups[g.name] == g {
		delete(g.queue.groups, g.name)
	}
}

func (v *labelSet) apply(s *state, _ int64) {
	l := s.labels[v.labelKey]
	if v.gone {
		if l != nil {
			s.touchLabel(l)
			delete(s.labels, v.labelKey)
			s.observer.LabelRemoved(l)
		}
		return
	}
	if l == nil {
		l = &label{labelKey: v.labelKey}
		s.labels[v.labelKey] = l
		s.observer.LabelAdded(l)
	}
	s.touchLabel(l)
	l.mode, l.conflation, l.seed = v.mode, v.conflation, v.seed
}

func (v *pushed) apply(s *state, timestamp int64) {
	p := s.partitions.get(v.partition)
	if p == nil || v.first != p.end {
		return
	}
	s.touchPartition(p)
	s.seedCursors(p, timestamp)
	later := v.count > indexStep && s.observer != observer(noObserver{}) // replay blocks no request
	if s.extendTail(p, v.raw, v.count, timestamp, !later); later {
		s.indexLater(p, v.count)
	}
	p.lastPush = timestamp
	s.observer.Appended(p, v.count)
}

// seedCursors gives a row to every group that wants what is pushed at stamp but
// nothing before: its implied cursor is the end of the partition now, and
// later only the disk could tell where that was.
func (s *state) seedCursors(p *partition, timestamp int64) {
	for _, g := range p.queue.groups {
		seed := g.seedFor(p)
		if p.ordinal < 0 || p.end == 0 || p.lastPush >= seed || timestamp < seed || p.cursors.find(g.id) != nil {
			continue
		}
		p.cursors.put(&cursor{group: g.id, committed: p.end - 1})
	}
}

func (v *cursorSet) apply(s *state, timestamp int64) {
	p := s.partitions.get(v.partition)
	g := s.groups[v.cursor.group]
	if p == nil || g == nil {
		return
	}
	s.touchPartition(p)
	old, cur := p.cursors.find(g.id), v.cursor
	p.cursors.put(&cur)
	p.lastUse = timestamp
	s.observer.CursorChanged(p, g, old, &cur)
}

func (v *logStart) apply(s *state, _ int64) {
	p := s.partitions.get(v.partition)
	if p == nil || v.start <= p.start {
		return
	}
	s.touchPartition(p)
	from := p.start
	p.start = min(v.start, p.end)
	s.catalog.Trim(p.runs(), from, p.start)
	s.observer.Trimmed(p, from)
}

func (v *deadLettered) apply(s *state, timestamp int64) {
	q := s.queues[v.queue]
	if q == nil {
		return
	}
	l := &deadLetter{
		id: v.id, queue: q, group: v.group, partition: v.partition, offset: v.offset, storedAt: v.storedAt, failedAt: timestamp,
	}
	s.touchDeadLetter(l)
	s.insertDeadLetter(l)
	s.observer.DeadLetterAdded(l)
}

// insertDeadLetter makes a dead letter findable.
func (s *state) insertDeadLetter(l *deadLetter) {
	if old := s.deadLetters[l.id]; old != nil { // a later file of a checkpoint replaces it
		s.removeDeadLetter(old)
	}
	s.deadLetters[l.id] = l
	s.deadLetterIndex.add(l)
	l.queue.deadLetters.add(l)
	if p := s.partitions.get(l.partition); p != nil {
		p.deadLetters++
	}
}

func (v *deadLetterGone) apply(s *state, _ int64) {
	if l := s.deadLetters[v.id]; l != nil {
		s.touchDeadLetter(l)
		s.removeDeadLetter(l)
		s.observer.DeadLetterRemoved(l)
	}
}

func (s *state) removeDeadLetter(l *deadLetter) {
	delete(s.deadLetters, l.id)
	s.deadLetterIndex.remove(l)
	l.queue.deadLetters.remove(l)
	if p := s.partitions.get(l.partition); p != nil {
		p.deadLetters--
	}
}

func (v *flagsSet) apply(s *state, _ int64) {
	s.maintenance, s.popMaintenance = v.maintenance, v.popMaintenance
	s.observer.FlagsChanged()
}

func (v *counted) apply(s *state, _ int64) {
	mine, add := s.totals.fields(), v.totals.fields()
	for i := range mine {
		*mine[i] += *add[i]
	}
}

func (v *spoolDrained) apply(s *state, _ int64) { s.spoolPosition = v.spoolPosition }
