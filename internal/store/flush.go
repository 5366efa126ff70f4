package store

import (
	"fmt"
	"math"
	"slices"

	"queend"
	"queend/dedup"
	"queend/internal/disk/codec"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// A flush writes the tails of all partitions to segment files. Large tails get a file each, and
// the others share one. The records that install the files also drop the messages from the tails.

const (
	// ownFileBytes is the size from which a partition gets a file of its own.
	ownFileBytes = 16 << 20
	// installStep is how many runs one record installs, so that applying it holds the lock for a
	// millisecond or less.
	installStep = 500
	// snapshotStep is how many partitions a flush examines in one hold of the lock.
	snapshotStep = 1000
	writeTries   = 3
	// shortTail is the size below which a merge encodes a run again. It copies a longer run as it is.
	shortTail = 12 << 10
)

// tailSpan is the tail of a partition at one moment.
type tailSpan struct {
	p     *state.Partition
	queue queend.QueueID
	id    queend.PartitionID
	start queend.Offset // messages before it have expired or are offloaded, and only their ids are written
	tail  state.Tail

	// temporary means that the partition was in a recent flush too, so a merge is likely to
	// join their runs.
	temporary bool
	indexed   *indexedQueue // nil unless its ids go into the dedup index
}

func (t tailSpan) needsOwnFile() bool { return t.tail.Bytes >= ownFileBytes }

// TailGrew lists a partition for the next flush, and triggers one if the tails are large. The
// caller holds the lock.
func (s *Store) TailGrew(p *state.Partition) {
	if !p.AwaitsFlush {
		p.AwaitsFlush = true
		if len(s.tails) == 0 {
			s.tailSince = s.engine.Now()
		}
		s.tails = append(s.tails, p.ID)
		if p.Flushed == p.First {
			s.newTails++
		}
	}
	if s.state.TailBytes.Load() > s.engine.Config.TailBytes/2 {
		engine.Notify(s.Signal)
	}
}

// FlushIfDue checks the disk, and flushes when the tail is large or old, the memory is short, or the last flush
// failed.
func (s *Store) FlushIfDue() error {
	s.engine.CheckDisk()
	due := false
	s.engine.LockedFor(engine.TaskFlush, func() {
		old := len(s.tails) > 0 && s.engine.Now()-s.tailSince >= s.engine.Config.SealAgeSeconds*state.Second
		// A partition cannot be packed before its flush. Only new ones count, because steady traffic to many
		// partitions would cause a flush every second, whose short runs take memory too.
		burst := s.engine.StrainsMemory(s.newTails)
		due = old || burst || s.state.TailBytes.Load() > s.engine.Config.TailBytes/2
	})
	if !due && !s.engine.Tasks.Failing(engine.TaskFlush) {
		return nil
	}
	_, err := s.flush(engine.TaskFlush)
	return err
}

// Flush moves every message that is now in a tail into synced segment files. It returns the LSN of
// the last record that installed a flushed file, which may be of an earlier flush, or 0.
func (s *Store) Flush() (queend.LSN, error) { return s.flush(engine.Request) }

func (s *Store) flush(job engine.TaskKind) (queend.LSN, error) {
	return s.flushThrough(job, math.MaxUint64)
}

// flushThrough does nothing if an earlier flush has taken the messages through a record. With many partitions, an
// extra flush would add many short runs.
func (s *Store) flushThrough(job engine.TaskKind, record queend.LSN) (lsn queend.LSN, err error) {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	if record < s.flushedBelow {
		return s.lastFlush, nil
	}
	s.flusher = job
	defer func() { s.engine.Report(engine.TaskFlush, err) }()
	p := s.NewPacer(job, draining, nil)
	var last queend.LSN
	s.engine.LockedFor(job, func() {
		last = s.engine.Log.Last()
		growth := s.state.TailBytes.Load() * state.Second / max(s.engine.Now()-s.tailSince, 1)
		if growth >= fastGrowth {
			p.policy = rushing
		}
	})
	spans, drop := s.takeTails(p)
	if len(spans) == 0 {
		s.engine.LockedFor(job, func() { s.dropTailIDs(drop) })
		return s.lastFlush, nil
	}
	ids := newFlushBatch(spans)
	files, err := s.writeSpans(p, spans, ids)
	if err != nil {
		s.restoreTails(spans, drop)
		return 0, fmt.Errorf("flush: %w", err)
	}
	s.indexFlushed(ids)
	s.step("segments written")
	for i := range files {
		lsn = s.install(job, &files[i], nil, func(n int) {
			s.engine.Admission.Changed() // each record shrinks the tails, for which pushes may be waiting
			p.Rest(n)
		})
		s.engine.Admission.AddJoinLag(int64(len(files[i].runs)) * runMemory)
	}
	s.engine.LockedFor(job, func() { s.dropTailIDs(drop) })
	s.lastFlush, s.flushedBelow = lsn, last+1
	s.step("flushed")
	s.engine.Admission.Changed()
	return lsn, s.engine.SyncLocal()
}

// takeTails returns the listed tails and clears the list. It also returns the generations of
// State.TailIDs that these tails cover. Messages that are pushed meanwhile go into this flush or
// the next. It rests between its holds of the lock, for the same reason as install.
func (s *Store) takeTails(pacer *Pacer) (spans []tailSpan, drop []uint64) {
	var list []queend.PartitionID
	s.engine.LockedFor(s.flusher, func() {
		list, s.tails = s.tails, nil
		s.newTails = 0
		drop, s.sealedIDs = append(s.sealedIDs, s.state.TailIDs.Seal()), nil
	})
	slices.Sort(list) // the order of runs in a file, and of partitions in memory
	spans = make([]tailSpan, 0, len(list))
	for part := range slices.Chunk(list, snapshotStep) {
		s.engine.LockedFor(s.flusher, func() {
			for _, p := range s.state.Partitions.GetAll(part) {
				p.AwaitsFlush = false
				if p.Tail != nil {
					spans = append(spans, tailSpan{
						p: p, queue: p.Queue.ID, id: p.ID, start: p.LocalStart(), tail: p.CurrentTail(), indexed: s.indexed(p.Queue),
						temporary: p.Tail.Bytes < shortTail && s.flushedRecently(p),
					})
				}
			}
		})
		if len(part) == snapshotStep {
			pacer.Rest(0)
		}
	}
	// A file that is too large to be merged must be compressed now.
	var total int64
	for i := range spans {
		total += spans[i].tail.Bytes
	}
	for i := range spans {
		spans[i].temporary = spans[i].temporary && total < s.engine.Config.SegmentBytes/8*7
	}
	return spans, drop
}

// flushedRecently reports whether a partition has a run in one of the last files, which the next
// merge will combine with the file of this flush.
func (s *Store) flushedRecently(p *state.Partition) bool {
	runs := p.Runs()
	return len(runs) > 0 && runs[len(runs)-1].File+MergeFan/2 > s.nextFile
}

// restoreTails undoes takeTails.
func (s *Store) restoreTails(spans []tailSpan, drop []uint64) {
	s.engine.LockedFor(s.flusher, func() {
		s.sealedIDs = append(s.sealedIDs, drop...)
		for i := range spans {
			if p := spans[i].p; s.state.Partitions.Get(p.ID) == p && p.Tail != nil {
				s.TailGrew(p)
			}
		}
	})
}

// dropTailIDs drops generations of State.TailIDs whose ids are now found in runs.
func (s *Store) dropTailIDs(generations []uint64) {
	for _, g := range generations {
		s.state.TailIDs.Drop(g)
	}
}

// writeSpans durably writes the files of a flush.
func (s *Store) writeSpans(p *Pacer, spans []tailSpan, ids *dedup.Batch) (_ []writtenFile, err error) {
	var files []writtenFile
	defer func() {
		if err != nil {
			s.discard(files...)
		}
	}()
	// A flush that has fallen behind does not yield, because it would get little CPU time on a busy machine.
	yields := s.NewPacer(s.flusher, yielding, func() bool { return s.headroom() == 0 || s.engine.DiskIsFull() })
	write := func(spans []tailSpan) error {
		if len(spans) == 0 {
			return nil
		}
		fill := func(w *segment.Writer) error { return addSpans(w, yields, spans, ids) }
		f, err := s.writeSegment(s.flusher, engine.TaskFlush, p.Rest, fill)
		if err == nil {
			for i := range spans {
				if spans[i].temporary {
					f.raw += spans[i].tail.Bytes
				}
			}
			files = append(files, f)
		}
		return err
	}
	shared := spans
	if slices.ContainsFunc(spans, tailSpan.needsOwnFile) {
		shared = slices.DeleteFunc(slices.Clone(spans), tailSpan.needsOwnFile)
	}
	for i := range spans {
		if !spans[i].needsOwnFile() {
			continue
		}
		if err := write(spans[i : i+1]); err != nil {
			return nil, err
		}
	}
	if err := write(shared); err != nil {
		return nil, err
	}
	return files, nil
}

// addSpans writes tails as runs, and collects their ids for the dedup index.
func addSpans(w *segment.Writer, p *Pacer, spans []tailSpan, ids *dedup.Batch) error {
	for i := range spans {
		s := &spans[i]
		w.Begin(s.queue, s.id)
		if s.temporary {
			w.Temporary()
		}
		for m := range s.tail.Messages(s.tail.From) {
			if m.Offset < s.start {
				m.Gone, m.Payload = true, nil
			}
			if err := w.Add(&m); err != nil {
				return err
			}
			if s.indexed != nil {
				s.indexed.add(ids, s.id, m.Offset, m.Time, m.TxnID)
			}
			p.Rest(codec.MessageHead + len(m.TxnID) + len(m.Headers) + len(m.Payload))
		}
		if err := w.End(); err != nil {
			return err
		}
	}
	return nil
}
