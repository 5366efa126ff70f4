package state

import (
	"fmt"
	"slices"

	"queend"
	"queend/internal/disk/codec"
)

// entryReader passes every entry of a checkpoint file to visit.
type entryReader = func(visit func(entry []byte) error) error

func isKind(entry []byte, kind byte) bool { return len(entry) > 0 && entry[0] == kind }

// LoadCheckpoint adds one checkpoint file to the state. It may call read twice. EndLoad must follow the last file of
// a chain.
func (s *State) LoadCheckpoint(read entryReader) error {
	s.tracker.epoch, s.underived = loadedEpoch, true
	rest, err := s.loadEarly(read)
	if err != nil {
		return err
	}
	return s.loadRest(rest)
}

// maxKeptEntries is how many bytes of entries loadEarly keeps, to spare a second read.
const maxKeptEntries = 8 << 20

// loadEarly loads the entries to which others refer, and returns a reader for the rest. They are the queues, the
// partitions that follow their queue, and the tombstones of flows, since the file may have a new flow of the same name.
func (s *State) loadEarly(read entryReader) (rest entryReader, err error) {
	var kept [][]byte
	var late idSet // the partitions that precede their queue
	size := 0
	isEarly := func(entry []byte) bool {
		if !isKind(entry, KindPartitionSnapshot) {
			return isKind(entry, kindQueueSet) || isKind(entry, kindFlowGone) || isKind(entry, KindPageSnapshot)
		}
		d := codec.Decoder{Buf: entry[1:]}
		id := decodePartitionID(&d)
		if s.Partitions.queue(queend.QueueID(d.Uint())) == nil {
			late.add(id)
		}
		return !late.has(id)
	}
	err = read(func(entry []byte) error {
		if isEarly(entry) {
			return s.LoadEntry(entry)
		}
		size += len(entry) + 32 // with its slice
		if size <= maxKeptEntries {
			kept = append(kept, slices.Clone(entry))
		}
		return nil
	})
	if size <= maxKeptEntries {
		return readerOf(kept), err
	}
	kept = nil
	return func(visit func([]byte) error) error {
		return read(func(entry []byte) error {
			if isEarly(entry) {
				return nil
			}
			return visit(entry)
		})
	}, err
}

func readerOf(entries [][]byte) entryReader {
	return func(visit func([]byte) error) error {
		for _, entry := range entries {
			if err := visit(entry); err != nil {
				return err
			}
		}
		return nil
	}
}

func (s *State) loadRest(read entryReader) error {
	// A file may have both the tombstone of a label and a new label with the same key.
	created := map[LabelKey]bool{}
	var tombstones []LabelSet
	if err := read(func(entry []byte) error {
		if isKind(entry, kindLabelSet) {
			var l LabelSet
			l.decode(&codec.Decoder{Buf: entry[1:]})
			if l.Gone {
				tombstones = append(tombstones, l)
				return nil
			}
			created[l.LabelKey] = true
		}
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

// loading reports whether the state is between LoadCheckpoint and EndLoad.
func (s *State) loading() bool { return s.tracker.epoch == loadedEpoch }

// LoadEntry adds one checkpoint entry to the state.
func (s *State) LoadEntry(entry []byte) error {
	if s.loading() {
		s.packLoaded(loadingPages)
	}
	if isKind(entry, KindPartitionSnapshot) { // its own decoder stays on the stack
		return s.loadPartition(&codec.Decoder{Buf: entry[1:]})
	}
	d := codec.Decoder{Buf: entry}
	switch kind := d.Byte(); kind {
	case KindPageSnapshot:
		return s.loadPage(&d)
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
	s.loadTotals(d)
}

// EndLoad makes the loaded state ready for Replay. Any other use needs Derive first.
func (s *State) EndLoad() {
	s.tracker = dirtyTracker{epoch: firstEpoch} // what was loaded is clean
	for _, f := range s.Catalog.Files {
		f.Dead = 0
	}
	s.finishPartitions()
}
