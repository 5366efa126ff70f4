package state

import (
	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// A checkpoint is a sequence of entries. Each is the snapshot of an entity, or a tombstone for an
// entity that an earlier checkpoint of the chain has.
//
//	entry: | length u32 | kind u8 | fields |
//
// Queues, flows, groups, labels, files, objects, rows, timers and annotations are encoded as the event that would
// create them, and tombstones as the event that would remove the entity. The others have these kinds, which are part of
// the data format.
const (
	KindPartitionSnapshot byte = 128 + iota
	KindDeadLetterSnapshot
	KindGlobalsSnapshot
	KindPageSnapshot
)

func (q *Queue) snapshot(e *codec.Encoder) {
	e.Entry(q.Event().encode)
	if q.Annotations != nil { // also without any, which must override an earlier checkpoint
		e.Entry(Annotate(q.ID, q.Annotations).encode)
	}
}

func (g *Group) snapshot(e *codec.Encoder) {
	e.Entry(g.Event(func(*GroupSet) {}).encode)
	if g.PausedUntil != 0 { // also after a resume, which must override an earlier checkpoint
		e.Entry((&GroupPaused{ID: g.ID, Until: g.PausedUntil}).encode)
	}
	if g.Filter != nil {
		e.Entry((&GroupFiltered{ID: g.ID, Filter: g.Filter}).encode)
	}
	if g.Readers != (Readers{}) {
		e.Entry((&ReadersSet{g.ID, g.Readers}).encode)
	}
}

func (l *Label) snapshot(e *codec.Encoder) {
	e.Entry((&LabelSet{LabelKey: l.LabelKey, Mode: l.Mode, Conflation: l.Conflation, Seed: l.Seed}).encode)
}

func snapshotFile(e *codec.Encoder, f *index.File) {
	e.Entry((&FileNew{ID: f.ID, Bytes: f.Bytes}).encode)
}

func (l *DeadLetter) snapshot(e *codec.Encoder) {
	e.Entry(func(e *codec.Encoder) {
		e.Byte(KindDeadLetterSnapshot)
		e.ID(l.ID)
		e.Uint(uint64(l.Queue.ID))
		e.Text(l.Group)
		e.Uint(uint64(l.Partition))
		e.Offset(l.Offset)
		e.Offset(l.StoredAt)
		e.Int(l.FailedAt)
	})
}

// snapshotPartition encodes a partition with its runs, its reservations, its floors, the ends of its options,
// and the cursors and metadata of the groups that existed at the cut. It leaves out the tail, because a
// checkpoint is complete only after the tails are flushed.
func (s *State) snapshotPartition(e *codec.Encoder, p *Partition) {
	e.Entry(func(e *codec.Encoder) {
		e.Byte(KindPartitionSnapshot)
		e.Uint(uint64(p.ID))
		e.Uint(uint64(p.Queue.ID))
		e.ID(p.UUID)
		e.Text(p.Name)
		e.Bool(!p.Listed)
		e.Int(p.Created)
		e.Int(p.LastPush)
		e.Int(p.LastUse)
		e.Offset(p.Start)
		e.Offset(p.End)
		e.Offset(p.Flushed)
		encodeRuns(e, p.Runs())
		for cur := range p.Cursors.All() {
			if s.existedAtCut(cur.Group) {
				s.freezeJobs(p, cur).encode(e)
			}
		}
	})
	if p.First > 0 {
		e.Entry((&FirstOffsetSet{p.ID, p.First}).encode)
	}
	if cold := p.Cold(); len(cold) > 0 {
		e.Entry((&ColdRunsSet{p.ID, cold}).encode)
	}
	for _, r := range p.Reservations() {
		e.Entry((&Reserved{p.ID, r}).encode)
	}
	for _, floor := range s.Clock.floorsOf(p.UUID) {
		e.Entry((&FloorSet{p.ID, floor}).encode)
	}
	if ends, found := p.Queue.optionEnds[p.ID]; found {
		e.Entry((&OptionEndsSet{p.ID, ends}).encode)
	}
	if len(p.Queue.metadata[p.ID]) == 0 {
		return
	}
	for cur := range p.Cursors.All() {
		if text := p.Metadata(cur.Group); text != "" && s.existedAtCut(cur.Group) {
			e.Entry((&MetadataSet{p.ID, cur.Group, text}).encode)
		}
	}
}

func encodeRuns(e *codec.Encoder, runs index.Runs) {
	e.Uint(uint64(len(runs)))
	for i := range runs {
		e.Uint(uint64(runs[i].File))
		encodeRun(e, &runs[i])
	}
}

func (s *State) existedAtCut(g queend.GroupID) bool {
	return s.Groups[g] != nil || s.tracker.groupsGone[g]
}

// snapshotGlobals encodes the fields that belong to no entity. Every checkpoint has them.
func (s *State) snapshotGlobals(e *codec.Encoder) {
	e.Entry(func(e *codec.Encoder) {
		e.Byte(KindGlobalsSnapshot)
		e.Uint(uint64(s.LastQueue))
		e.Uint(uint64(s.LastPartition))
		e.Uint(uint64(s.LastGroup))
		e.Uint(uint64(s.Catalog.LastFile))
		e.Int(s.LastTimestamp)
		e.Bool(s.Maintenance)
		e.Bool(s.PopMaintenance)
		s.snapshotTotals(e)
	})
	if s.EndsSince != 0 {
		e.Entry((&EndsRecorded{s.EndsSince}).encode)
	}
	if s.SpoolPosition != (SpoolPosition{}) {
		e.Entry((&SpoolDrained{s.SpoolPosition}).encode)
	}
	if s.LastVersion != 0 {
		e.Entry((&VersionsUsed{s.LastVersion}).encode)
	}
	if s.Switches != (Switches{}) {
		e.Entry((&SwitchesSet{s.Switches}).encode)
	}
	for _, step := range s.Clock.Steps() {
		e.Entry((&ClockStepped{step}).encode)
	}
}
