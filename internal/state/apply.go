package state

import "queend"

// The apply methods change the state and report that to the observer. They cannot fail, because
// the plan has checked the event. An event about something that was deleted in the meantime does
// nothing. Replay runs the same methods.

func (v *QueueSet) apply(s *State, _ int64) {
	q := s.Queues[v.ID]
	if q == nil {
		q = &Queue{ID: v.ID, QueueKey: QueueKey{v.Tenant, v.Name}, Groups: map[string]*Group{}}
		s.Queues[v.ID] = q
		s.Names[q.QueueKey] = q
		s.LastQueue = max(s.LastQueue, v.ID)
	} else {
		s.Observer.QueueChanging(q)
	}
	s.touchQueue(q)
	q.UUID, q.Created, q.Namespace, q.Task = v.UUID, v.Created, v.Namespace, v.Task
	q.Implicit, q.Options = v.Implicit, v.Options
	s.Observer.QueueChanged(q)
}

func (v *QueueGone) apply(s *State, _ int64) {
	q := s.Queues[v.ID]
	if q == nil {
		return
	}
	s.touchQueue(q)
	s.Observer.QueueChanging(q)
	for _, g := range q.Groups {
		s.dropGroup(g)
	}
	for _, f := range q.Flows {
		s.dropFlow(f)
	}
	for id := range q.Walk().Rest() {
		s.dropPartition(s.Partitions.Get(id))
	}
	if q.DeadLetterPartition != nil {
		s.dropPartition(q.DeadLetterPartition)
	}
	for l := range q.DeadLetters.All() {
		s.touchDeadLetter(l)
		delete(s.DeadLetters, l.ID)
		s.DeadLetterIndex.remove(l)
	}
	q.DeadLetters = DeadLetterList{}
	delete(s.Queues, q.ID)
	s.Partitions.lastQueue = nil
	if s.Names[q.QueueKey] == q {
		delete(s.Names, q.QueueKey)
	}
}

func (v *PartitionNew) apply(s *State, _ int64) {
	q := s.Queues[v.Queue]
	s.LastPartition = max(s.LastPartition, v.ID)
	if q == nil || s.Partitions.Has(v.ID) {
		return
	}
	p := &Partition{
		Queue: q, Name: v.Name, ID: v.ID, UUID: v.UUID, Created: v.Created, LastUse: v.Created, Listed: !v.Internal,
	}
	s.insertPartition(p)
	s.tracker.changed.partitions.add(p.ID) // first, so that a checkpoint in progress does not save it
	s.touchPartition(p)
	s.Observer.PartitionAdded(p)
}

// insertPartition adds a partition to the table and the indexes.
func (s *State) insertPartition(p *Partition) {
	q := p.Queue
	s.Partitions.put(p)
	if !p.Listed {
		q.DeadLetterPartition = p
		return
	}
	q.list(p.ID, p.Name)
	q.busy.add(p.ID)
	if !s.underived { // Derive is faster
		q.ByName.add(s.hashName(p.Name), p.ID)
		s.publicIDs.add(s.hashID(p.UUID), p.ID)
	}
}

func (q *Queue) list(id queend.PartitionID, name string) {
	q.partitions.add(id)
	if _, is := splitPriority(name); is {
		q.PriorityPartitions++
	}
}

func (v *PartitionGone) apply(s *State, _ int64) {
	if p := s.Partitions.Get(v.ID); p != nil {
		s.dropPartition(p)
	}
}

// dropPartition removes a partition. The store frees its space in segment files later.
func (s *State) dropPartition(p *Partition) {
	s.touchPartition(p)
	s.Observer.PartitionRemoving(p)
	for g := range p.Queue.AllGroups {
		g.noteJobs(p.ID, false)
	}
	s.TailBytes.Add(-p.CurrentTail().Bytes)
	s.dropRuns(p, p.Runs())
	s.dropCold(p, p.End)
	p.Tail, p.many, p.Cursors = nil, nil, CursorList{}
	s.Partitions.delete(p)
	s.dropAttachments(p)
	if !p.Listed {
		return
	}
	s.publicIDs.remove(s.hashID(p.UUID), p.ID)
	p.Queue.ByName.remove(s.hashName(p.Name), p.ID)
	if _, is := splitPriority(p.Name); is {
		p.Queue.PriorityPartitions--
	}
	p.Queue.partitions.remove(p.ID)
	p.Queue.busy.remove(p.ID)
	p.Listed = false
}

// hasAttachments reports whether a partition has any of the rare state that is kept in maps outside it.
func (s *State) hasAttachments(p *Partition) bool {
	_, hasOptions := p.Queue.optionEnds[p.ID]
	return hasOptions || len(p.Reservations())+len(p.Queue.metadata[p.ID])+len(s.Clock.floorsOf(p.UUID)) > 0
}

func (s *State) dropAttachments(p *Partition) {
	delete(p.Queue.reservations, p.ID)
	delete(p.Queue.metadata, p.ID)
	delete(p.Queue.optionEnds, p.ID)
	s.Clock.dropFloors(p.UUID)
}

func (v *GroupSet) apply(s *State, _ int64) {
	q := s.Queues[v.Queue]
	s.LastGroup = max(s.LastGroup, v.ID)
	if q == nil {
		return
	}
	g := s.Groups[v.ID]
	isNew := g == nil
	if isNew {
		g = &Group{ID: v.ID, Queue: q, Name: v.Name}
		s.Groups[v.ID] = g
		q.Groups[v.Name], q.someGroup = g, g
	}
	if g.Name != v.Name { // a checkpoint after a GroupRenamed
		g.setName(v.Name)
	}
	s.touchGroup(g)
	if g.Popped || v.Popped {
		q.unsettleAll()
	}
	g.Created, g.Mode, g.Conflation = v.Created, v.Mode, v.Conflation
	g.Seed, g.SeedMax, g.Start, g.Popped = v.Seed, v.SeedMax, v.Start, v.Popped
	s.Observer.GroupChanged(g, isNew)
}

func (v *GroupGone) apply(s *State, _ int64) {
	if g := s.Groups[v.ID]; g != nil {
		s.dropGroup(g)
	}
}

// dropGroup removes a group. Its cursors stay in their partitions and are ignored, which is safe
// because group numbers are never reused.
func (s *State) dropGroup(g *Group) {
	s.touchGroup(g)
	if s.tracker.cutting {
		s.tracker.groupsGone[g.ID] = true
	}
	s.Observer.GroupRemoving(g)
	s.dropJobs(g)
	delete(s.Groups, g.ID)
	if g.Queue.Groups[g.Name] == g {
		delete(g.Queue.Groups, g.Name)
		g.Queue.someGroup = nil
	}
	if g.Queue.Heir == g {
		g.Queue.Heir = nil
	}
	if g.Popped && !g.Queue.HasActiveGroup() {
		g.Queue.unsettleAll()
	}
}

func (v *LabelSet) apply(s *State, _ int64) {
	l := s.Labels[v.LabelKey]
	if v.Gone {
		if l != nil {
			s.touchLabel(l)
			delete(s.Labels, v.LabelKey)
			s.Observer.LabelRemoved(l)
		}
		return
	}
	if l == nil {
		l = &Label{LabelKey: v.LabelKey}
		s.Labels[v.LabelKey] = l
		s.Observer.LabelAdded(l)
	}
	s.touchLabel(l)
	l.Mode, l.Conflation, l.Seed = v.Mode, v.Conflation, v.Seed
}

func (v *Pushed) apply(s *State, timestamp int64) {
	p := s.Partitions.Get(v.Partition)
	if p == nil || v.First != p.End {
		return
	}
	s.touchPartition(p)
	s.seedCursors(p, timestamp)
	later := v.Count > IndexStep && s.Observer != Observer(noObserver{}) // replay blocks no request
	s.extendTail(p, v.Raw, v.Count, timestamp, !later)
	if later {
		s.indexLater(p, v.Count)
	}
	if v.hasOptions {
		p.noteOptions(v)
	}
	s.Clock.holdCreatedAt(p, timestamp)
	p.LastPush = timestamp
	s.Observer.Appended(p, v.Count)
}

// seedCursors creates a cursor for every group whose start time falls between the previous push
// and this one. The implied cursor of such a group is the current end of the partition, and
// finding that offset later would take a disk read.
func (s *State) seedCursors(p *Partition, timestamp int64) {
	isFirst := p.Unwritten()
	for g := range p.Queue.AllGroups {
		seed := g.SeedFor(p)
		if !p.Listed || isFirst || p.LastPush >= seed || timestamp < seed || p.Cursors.Find(g.ID) != nil {
			continue
		}
		p.Cursors.put(&Cursor{Group: g.ID, Committed: p.End - 1})
		s.CursorsAdded++
	}
}

func (v *CursorSet) apply(s *State, timestamp int64) {
	p := s.Partitions.Get(v.Partition)
	g := s.Groups[v.Cursor.Group]
	if p == nil || g == nil {
		return
	}
	s.touchPartition(p)
	old, cur := p.Cursors.Find(g.ID), v.Cursor
	p.Cursors.put(&cur)
	if old == nil {
		s.CursorsAdded++
	}
	if old.Jobs() != nil {
		g.noteJobs(p.ID, false)
	}
	p.LastUse = timestamp
	s.Observer.CursorChanged(p, g, old, &cur)
}

func (v *LogStart) apply(s *State, _ int64) {
	p := s.Partitions.Get(v.Partition)
	if p == nil || v.Start <= p.Start {
		return
	}
	s.touchPartition(p)
	from, local := p.Start, p.LocalStart()
	p.Start = min(v.Start, p.End)
	p.trimReservations()
	p.trimOptionEnds()
	s.dropCold(p, p.Start)
	s.Catalog.Trim(p.Runs(), local, p.LocalStart())
	s.Observer.Trimmed(p, from)
}

func (v *DeadLettered) apply(s *State, timestamp int64) {
	q := s.Queues[v.Queue]
	if q == nil {
		return
	}
	l := &DeadLetter{
		ID: v.ID, Queue: q, Group: v.Group, Partition: v.Partition, Offset: v.Offset, StoredAt: v.StoredAt, FailedAt: timestamp,
	}
	s.touchDeadLetter(l)
	s.insertDeadLetter(l)
	s.Observer.DeadLetterAdded(l)
}

// insertDeadLetter adds a dead letter to the indexes.
func (s *State) insertDeadLetter(l *DeadLetter) {
	if old := s.DeadLetters[l.ID]; old != nil { // a later checkpoint file replaces it
		s.removeDeadLetter(old)
	}
	s.DeadLetters[l.ID] = l
	s.DeadLetterIndex.Add(l)
	l.Queue.DeadLetters.Add(l)
	s.countDeadLetter(l, 1)
}

func (s *State) countDeadLetter(l *DeadLetter, n int32) {
	if s.loading() { // EndLoad counts them
		return
	}
	if p := s.Partitions.Get(l.Partition); p != nil {
		p.unsettle()
		p.DeadLetters += n
	}
}

func (v *DeadLetterGone) apply(s *State, _ int64) {
	if l := s.DeadLetters[v.ID]; l != nil {
		s.touchDeadLetter(l)
		s.removeDeadLetter(l)
		s.Observer.DeadLetterRemoved(l)
	}
}

func (s *State) removeDeadLetter(l *DeadLetter) {
	delete(s.DeadLetters, l.ID)
	s.DeadLetterIndex.remove(l)
	l.Queue.DeadLetters.remove(l)
	s.countDeadLetter(l, -1)
}

func (v *FlagsSet) apply(s *State, _ int64) {
	s.Maintenance, s.PopMaintenance = v.Maintenance, v.PopMaintenance
	s.Observer.FlagsChanged()
}

func (v *SpoolDrained) apply(s *State, _ int64) { s.SpoolPosition = v.SpoolPosition }
