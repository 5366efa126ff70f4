package broker

import "queend/index"

// A checkpoint holds entries: images of records, and tombstones of records
// that an earlier checkpoint of the chain has.
//
//	entry: | length u32 | kind u8 | fields |
//
// Queues, groups, labels and files are written as the event that would make
// them, tombstones as the event that would remove the record. The rest has
// kinds of its own. Kinds are on disk: never reuse one.
const (
	kindPartitionSnapshot byte = 128 + iota
	kindDeadLetterSnapshot
	kindGlobalsSnapshot
)

func (q *queue) snapshot(e *encoder) { e.entry(q.event().encode) }

func (g *group) snapshot(e *encoder) { e.entry(g.event(func(*groupSet) {}).encode) }

func (l *label) snapshot(e *encoder) {
	e.entry((&labelSet{labelKey: l.labelKey, mode: l.mode, conflation: l.conflation, seed: l.seed}).encode)
}

func snapshotFile(e *encoder, f *index.File) { e.entry((&fileNew{id: f.ID, bytes: f.Bytes}).encode) }

func (l *deadLetter) snapshot(e *encoder) {
	e.entry(func(e *encoder) {
		e.byte(kindDeadLetterSnapshot)
		e.id(l.id)
		e.uint(uint64(l.queue.id))
		e.text(l.group)
		e.uint(uint64(l.partition))
		e.offset(l.offset)
		e.offset(l.storedAt)
		e.int(l.failedAt)
	})
}

// snapshotPartition writes a partition with its rows and runs. The tail is not
// in it: a checkpoint is finished only when segments hold the tail. Rows of
// groups that are gone are left out.
func (s *state) snapshotPartition(e *encoder, p *partition) {
	e.entry(func(e *encoder) {
		e.byte(kindPartitionSnapshot)
		e.uint(uint64(p.id))
		e.uint(uint64(p.queue.id))
		e.id(p.uuid)
		e.text(p.name)
		e.bool(p.ordinal < 0)
		e.int(p.created)
		e.int(p.lastPush)
		e.int(p.lastUse)
		e.offset(p.start)
		e.offset(p.end)
		e.offset(p.flushed)
		e.uint(uint64(len(p.runs())))
		for i := range p.runs() {
			e.uint(uint64(p.runs()[i].File))
			encodeRun(e, &p.runs()[i])
		}
		for cur := range p.cursors.all() {
			if s.groups[cur.group] != nil {
				cur.encode(e)
			}
		}
	})
}

// snapshotGlobals writes what belongs to no record; every checkpoint has it.
func (s *state) snapshotGlobals(e *encoder) {
	e.entry(func(e *encoder) {
		e.byte(kindGlobalsSnapshot)
		e.uint(uint64(s.lastQueue))
		e.uint(uint64(s.lastPartition))
		e.uint(uint64(s.lastGroup))
		e.uint(uint64(s.catalog.LastFile))
		e.int(s.lastTimestamp)
		e.bool(s.maintenance)
		e.bool(s.popMaintenance)
		s.totals.encode(e)
	})
	if s.spoolPosition != (spoolPosition{}) {
		e.entry((&spoolDrained{s.spoolPosition}).encode)
	}
}
