package broker

// A checkpoint holds entries: images of records, and tombstones of records
// that an earlier checkpoint of the chain has.
//
//	entry: | length u32 | kind u8 | fields |
//
// Queues, groups, labels and files are written as the event that would make
// them, tombstones as the event that would remove the record. The rest has
// kinds of its own. Kinds are on disk: never reuse one.
const (
	kindPartitionImage byte = 128 + iota
	kindLetterImage
	kindMiscImage
)

func (q *queue) image(e *encoder) {
	e.entry((&queueSet{
		id: q.id, uuid: q.uuid, tenant: q.tenant, name: q.name, created: q.created,
		namespace: q.namespace, task: q.task, implicit: q.implicit, opts: q.opts,
	}).encode)
}

func (g *group) image(e *encoder) {
	e.entry((&groupSet{
		id: g.id, queue: g.q.id, name: g.name, created: g.created, mode: g.mode,
		conflation: g.conflation, seed: g.seed, seedMax: g.seedMax, start: g.start, popped: g.popped,
	}).encode)
}

func (l *label) image(e *encoder) {
	e.entry((&labelSet{labelKey: l.labelKey, mode: l.mode, conflation: l.conflation, seed: l.seed}).encode)
}

func (f *file) image(e *encoder) {
	e.entry((&fileNew{id: f.id, bytes: f.bytes}).encode)
}

func (l *deadLetter) image(e *encoder) {
	e.entry(func(e *encoder) {
		e.byte(kindLetterImage)
		e.id(l.id)
		e.uint(uint64(l.q.id))
		e.string(l.group)
		e.uint(uint64(l.part))
		e.offset(l.offset)
		e.offset(l.at)
		e.int(l.failedAt)
	})
}

// partitionImage writes a partition with its rows and runs. The tail is not
// in it: a checkpoint is finished only when segments hold the tail. Rows of
// groups that are gone are left out.
func (b *Broker) partitionImage(e *encoder, p *partition) {
	e.entry(func(e *encoder) {
		e.byte(kindPartitionImage)
		e.uint(uint64(p.id))
		e.uint(uint64(p.q.id))
		e.id(p.uuid)
		e.string(p.name)
		e.bool(p.ord < 0)
		e.int(p.created)
		e.int(p.lastTime)
		e.int(p.lastUse)
		e.offset(p.start)
		e.offset(p.end)
		e.offset(p.flushed)
		e.uint(uint64(len(p.runs())))
		for i := range p.runs() {
			e.uint(uint64(p.runs()[i].File))
			encodeRun(e, &p.runs()[i])
		}
		for r := range p.rows.all() {
			if b.state.groups[r.group] != nil {
				r.encode(e)
			}
		}
	})
}

// miscImage writes what belongs to no record; every checkpoint has it.
func (s *state) miscImage(e *encoder) {
	e.entry(func(e *encoder) {
		e.byte(kindMiscImage)
		e.uint(uint64(s.lastQueue))
		e.uint(uint64(s.lastPartition))
		e.uint(uint64(s.lastGroup))
		e.uint(uint64(s.lastFile))
		e.int(s.lastStamp)
		e.bool(s.maintenance)
		e.bool(s.popMaintenance)
		s.totals.encode(e)
	})
	if s.spool != (spoolPlace{}) {
		e.entry((&spoolDrained{s.spool}).encode)
	}
}
