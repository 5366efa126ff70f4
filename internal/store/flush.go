package store

import (
	"cmp"
	"fmt"
	"slices"

	"queend"
	"queend/internal/codec"
	"queend/internal/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// A flush moves the tails of all partitions to segment files: one that they
// share, and one each for those with a lot. The records that announce them are also
// what makes the tails let go.

const (
	// ownFileBytes is how much a partition must have to get a file of its own.
	ownFileBytes = 16 << 20
	// InstallStep is how many runs one record announces: applying it is a hold of
	// the lock, which should take a millisecond or less.
	installStep = 500
	// snapshotStep is how many partitions one hold of the lock looks at.
	snapshotStep = 1000
	writeTries   = 3
)

// tailSpan is the tail of a partition at one moment.
type tailSpan struct {
	p     *state.Partition
	queue queend.QueueID
	id    queend.PartitionID
	start queend.Offset // messages below it are removed: only their ids count
	tail  state.Tail
}

// TailGrew notes that a partition has a tail. The caller holds the lock.
func (s *Store) TailGrew(p *state.Partition) {
	if !p.AwaitsFlush {
		p.AwaitsFlush = true
		if len(s.tails) == 0 {
			s.tailSince = s.Now()
		}
		s.tails = append(s.tails, p)
	}
	if s.State.TailBytes.Load() > s.Config.TailBytes/2 {
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
}

// FlushIfDue flushes when the tail is large or old, or the last flush failed.
func (s *Store) FlushIfDue() error {
	due := false
	s.Locked(func() {
		old := len(s.tails) > 0 && s.Now()-s.tailSince >= s.Config.SealAgeSeconds*state.Second
		due = old || s.State.TailBytes.Load() > s.Config.TailBytes/2
	})
	if !due && !s.Jobs.Failing(engine.JobFlush) {
		return nil
	}
	_, err := s.Flush()
	return err
}

// Flush moves every message that is in a tail when it is called into synced
// segment files, and returns the LSN of the last record that says so: of an
// earlier flush when there was nothing to do, and 0 when there was none since
// the start.
func (s *Store) Flush() (lsn queend.LSN, err error) {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	defer func() { s.Report(engine.JobFlush, err) }()
	spans, drop := s.takeTails()
	if len(spans) == 0 {
		s.Locked(func() { s.dropTailIDs(drop) })
		return s.lastFlush, nil
	}
	p := s.pacer()
	files, err := s.writeSpans(p, spans)
	if err != nil {
		s.restoreTails(spans, drop)
		return 0, fmt.Errorf("flush: %w", err)
	}
	p.flushed()
	s.step("segments written")
	for i := range files {
		lsn = s.install(&files[i], nil, nil)
	}
	s.Locked(func() { s.dropTailIDs(drop) })
	s.lastFlush = lsn
	s.step("flushed")
	s.Admission.Changed()
	return lsn, nil
}

// takeTails empties the list of partitions with a tail and returns what they
// hold, and the generations of fresh ids that are in it. Messages pushed
// meanwhile are in it or in the next flush.
func (s *Store) takeTails() (spans []tailSpan, drop []uint64) {
	var list []*state.Partition
	s.Locked(func() {
		list, s.tails = s.tails, nil
		drop, s.sealedIDs = append(s.sealedIDs, s.State.TailIDs.Seal()), nil
	})
	spans = make([]tailSpan, 0, len(list))
	for part := range slices.Chunk(list, snapshotStep) {
		s.Locked(func() {
			for _, p := range part {
				p.AwaitsFlush = false
				if s.State.Partitions.Get(p.ID) == p && p.Tail != nil {
					spans = append(spans, tailSpan{
						p: p, queue: p.Queue.ID, id: p.ID, start: p.Start, tail: p.CurrentTail(),
					})
				}
			}
		})
	}
	slices.SortFunc(spans, func(a, b tailSpan) int { return cmp.Compare(a.id, b.id) })
	return spans, drop
}

// restoreTails undoes takeTails.
func (s *Store) restoreTails(spans []tailSpan, drop []uint64) {
	s.Locked(func() {
		s.sealedIDs = append(s.sealedIDs, drop...)
		for i := range spans {
			if p := spans[i].p; s.State.Partitions.Get(p.ID) == p && p.Tail != nil {
				s.TailGrew(p)
			}
		}
	})
}

// dropTailIDs forgets ids that are found through runs from now on.
func (s *Store) dropTailIDs(generations []uint64) {
	for _, g := range generations {
		s.State.TailIDs.Drop(g)
	}
}

// writeSpans writes the files of a flush and syncs them and their directory.
func (s *Store) writeSpans(p *pacer, spans []tailSpan) (_ []writtenFile, err error) {
	var files []writtenFile
	defer func() {
		if err != nil {
			s.discard(files...)
		}
	}()
	write := func(spans []tailSpan) error {
		if len(spans) == 0 {
			return nil
		}
		f, err := s.writeSegment(engine.JobFlush, p.spread, func(w *segment.Writer) error { return addSpans(w, p, spans) })
		if err == nil {
			files = append(files, f)
		}
		return err
	}
	var shared []tailSpan
	for i := range spans {
		if spans[i].tail.Bytes < ownFileBytes {
			shared = append(shared, spans[i])
			continue
		}
		if err := write(spans[i : i+1]); err != nil {
			return nil, err
		}
	}
	if err := write(shared); err != nil {
		return nil, err
	}
	return files, datadir.SyncDir(s.dir.Segments())
}

func addSpans(w *segment.Writer, p *pacer, spans []tailSpan) error {
	for i := range spans {
		s := &spans[i]
		w.Begin(s.queue, s.id)
		for m := range s.tail.Messages(s.tail.From) {
			if m.Offset < s.start {
				m.Gone, m.Payload = true, nil
			}
			if err := w.Add(&m); err != nil {
				return err
			}
			p.yield(codec.MessageHead + len(m.TxnID) + len(m.Headers) + len(m.Payload))
		}
		if err := w.End(); err != nil {
			return err
		}
	}
	return nil
}
