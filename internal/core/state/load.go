package state

import (
	"fmt"

	"queend"
	"queend/internal/base/codec"
)

// LoadCheckpoint adds one checkpoint file to the state. read must pass every entry of the
// file to visit, and is called twice, because other entries refer to queues and so queues
// are loaded first. FinishLoad must follow the last file of a chain.
func (s *State) LoadCheckpoint(read func(visit func(entry []byte) error) error) error {
	s.tracker.epoch = loadedEpoch
	isKind := func(entry []byte, kind byte) bool { return len(entry) > 0 && entry[0] == kind }
	// The tombstone of a flow also comes first, because the file may have a new flow of the same name.
	isEarly := func(entry []byte) bool { return isKind(entry, kindQueueSet) || isKind(entry, kindFlowGone) }
	if err := read(func(entry []byte) error {
		if !isEarly(entry) {
			return nil
		}
		return s.LoadEntry(entry)
	}); err != nil {
		return err
	}
	// A file may have both the tombstone of a label and a new label with the same key.
	created := map[LabelKey]bool{}
	var tombstones []LabelSet
	if err := read(func(entry []byte) error {
		if isEarly(entry) {
			return nil
		}
		if isKind(entry, kindLabelSet) {
			var l LabelSet
			l.decode(&codec.Decoder{Buf: entry[1:]})
			if l.Gone {
				tombstones = append(tombstones, l)
				return nil
			}
			created[l.LabelKey] = true
		}
		s.packLoaded(loadingPages)
		return s.LoadEntry(entry)
	}); err != nil {
		return err
	}
	for _, l := range tombstones {
		if !created[l.LabelKey] {
			l.apply(s, 0)
		}
	}
	return nil
}

// loading reports whether the state is between LoadCheckpoint and FinishLoad.
func (s *State) loading() bool { return s.tracker.epoch == loadedEpoch }

// LoadEntry adds one checkpoint entry to the state.
func (s *State) LoadEntry(entry []byte) error {
	d := codec.Decoder{Buf: entry}
	switch kind := d.Byte(); kind {
	case KindPartitionSnapshot:
		return s.loadPartition(&d)
	case KindDeadLetterSnapshot:
		s.loadDeadLetter(&d)
	case KindGlobalsSnapshot:
		s.loadGlobals(&d)
	default:
		ev := newEvent(kind)
		if ev == nil {
			return fmt.Errorf("%w: unknown entry kind %d", codec.ErrDamagedRecord, kind)
		}
		ev.decode(&d)
		if d.Err == nil {
			if set, ok := ev.(*FlowSet); ok {
				(&FlowGone{set.FlowRef}).apply(s, 0) // its current keys follow this entry
			}
			ev.apply(s, 0)
		}
	}
	return d.Err
}

func (s *State) loadDeadLetter(d *codec.Decoder) {
	l := &DeadLetter{ID: d.ID(), Queue: s.Queues[queend.QueueID(d.Uint())], epoch: loadedEpoch}
	l.Group = d.Text()
	l.Partition = queend.PartitionID(d.Uint())
	l.Offset = d.Offset()
	l.StoredAt = d.Offset()
	l.FailedAt = d.Int()
	if d.Err == nil && l.Queue == nil {
		d.Fail("dead letter " + l.ID.String() + " is of no queue")
	}
	if d.Err == nil {
		s.insertDeadLetter(l)
	}
}

func (s *State) loadGlobals(d *codec.Decoder) {
	s.LastQueue = queend.QueueID(d.Uint())
	s.LastPartition = queend.PartitionID(d.Uint())
	s.LastGroup = queend.GroupID(d.Uint())
	s.Catalog.LastFile = queend.FileID(d.Uint())
	s.LastTimestamp = d.Int()
	s.Maintenance = d.Bool()
	s.PopMaintenance = d.Bool()
	s.Switches = Switches{}  // an entry follows if any is set
	s.Clock.steps.Store(nil) // the steps follow as entries too
	s.Totals = Totals{}
	s.Totals.decode(d)
}

// FinishLoad derives what checkpoints leave out: counts and indexes.
func (s *State) FinishLoad() {
	s.tracker = dirtyTracker{epoch: firstEpoch} // what was loaded is clean
	for _, f := range s.Catalog.Files {
		f.Runs, f.Dead = 0, 0
	}
	for o := range s.Objects.All() {
		o.Runs, o.LiveBytes = 0, 0
	}
	s.Objects.Runs, s.Objects.LiveBytes = 0, 0
	s.finishPartitions()
}
