package broker

import (
	"cmp"
	"fmt"
	"slices"

	"queend"
	"queend/segment"
)

// A flush moves the tails of all partitions to segment files: one that they
// share, and one each for those with a lot. The records that announce them are also
// what makes the tails let go.

const (
	// ownFileBytes is how much a partition must have to get a file of its own.
	ownFileBytes = 16 << 20
	// installStep is how many runs one record announces: applying it is a hold of
	// the lock, which should take a millisecond or less.
	installStep = 500
	// snapshotStep is how many partitions one hold of the lock looks at.
	snapshotStep = 1000
	writeTries   = 3
)

// tailSpan is the tail of a partition at one moment.
type tailSpan struct {
	p     *partition
	queue queend.QueueID
	id    queend.PartitionID
	start queend.Offset // messages below it are removed: only their ids count
	tail  tail
}

// tailGrew notes that a partition has a tail. The caller holds the lock.
func (b *Broker) tailGrew(p *partition) {
	s := &b.storage
	if !p.awaitsFlush {
		p.awaitsFlush = true
		if len(s.tails) == 0 {
			s.tailSince = b.now()
		}
		s.tails = append(s.tails, p)
	}
	if b.state.tailBytes.Load() > b.cfg.TailBytes/2 {
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
}

// flushIfDue flushes when the tail is large or old, or the last flush failed.
func (b *Broker) flushIfDue() error {
	due := false
	b.locked(func() {
		s := &b.storage
		old := len(s.tails) > 0 && b.now()-s.tailSince >= b.cfg.SealAgeSeconds*Second
		due = old || b.state.tailBytes.Load() > b.cfg.TailBytes/2
	})
	if !due && !b.jobs.failing(jobFlush) {
		return nil
	}
	_, err := b.flush()
	return err
}

// flush moves every message that is in a tail when it is called into synced
// segment files, and returns the LSN of the last record that says so: of an
// earlier flush when there was nothing to do, and 0 when there was none since
// the start.
func (b *Broker) flush() (lsn queend.LSN, err error) {
	s := &b.storage
	s.flushing.Lock()
	defer s.flushing.Unlock()
	defer func() { b.report(jobFlush, err) }()
	spans, drop := b.takeTails()
	if len(spans) == 0 {
		b.locked(func() { b.dropTailIDs(drop) })
		return s.lastFlush, nil
	}
	p := b.pacer()
	files, err := b.writeSpans(p, spans)
	if err != nil {
		b.restoreTails(spans, drop)
		return 0, fmt.Errorf("flush: %w", err)
	}
	p.flushed()
	s.step("segments written")
	for i := range files {
		lsn = b.install(&files[i], nil, nil)
	}
	b.locked(func() { b.dropTailIDs(drop) })
	s.lastFlush = lsn
	s.step("flushed")
	b.admission.changed()
	return lsn, nil
}

// takeTails empties the list of partitions with a tail and returns what they
// hold, and the generations of fresh ids that are in it. Messages pushed
// meanwhile are in it or in the next flush.
func (b *Broker) takeTails() (spans []tailSpan, drop []uint64) {
	s := &b.storage
	var list []*partition
	b.locked(func() {
		list, s.tails = s.tails, nil
		drop, s.sealedIDs = append(s.sealedIDs, b.state.tailIDs.Seal()), nil
	})
	spans = make([]tailSpan, 0, len(list))
	for part := range slices.Chunk(list, snapshotStep) {
		b.locked(func() {
			for _, p := range part {
				p.awaitsFlush = false
				if b.state.partitions.get(p.id) == p && p.tail != nil {
					spans = append(spans, tailSpan{
						p: p, queue: p.queue.id, id: p.id, start: p.start, tail: p.currentTail(),
					})
				}
			}
		})
	}
	slices.SortFunc(spans, func(a, b tailSpan) int { return cmp.Compare(a.id, b.id) })
	return spans, drop
}

// restoreTails undoes takeTails.
func (b *Broker) restoreTails(spans []tailSpan, drop []uint64) {
	b.locked(func() {
		b.storage.sealedIDs = append(b.storage.sealedIDs, drop...)
		for i := range spans {
			if p := spans[i].p; b.state.partitions.get(p.id) == p && p.tail != nil {
				b.tailGrew(p)
			}
		}
	})
}

// dropTailIDs forgets ids that are found through runs from now on.
func (b *Broker) dropTailIDs(generations []uint64) {
	for _, g := range generations {
		b.state.tailIDs.Drop(g)
	}
}

// writeSpans writes the files of a flush and syncs them and their directory.
func (b *Broker) writeSpans(p *pacer, spans []tailSpan) (_ []writtenFile, err error) {
	var files []writtenFile
	defer func() {
		if err != nil {
			b.discard(files...)
		}
	}()
	write := func(spans []tailSpan) error {
		if len(spans) == 0 {
			return nil
		}
		f, err := b.writeSegment(jobFlush, p.spread, func(w *segment.Writer) error { return addSpans(w, p, spans) })
		if err == nil {
			files = append(files, f)
		}
		return err
	}
	var shared []tailSpan
	for i := range spans {
		if spans[i].tail.bytes < ownFileBytes {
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
	return files, syncDir(b.storage.dir.segments())
}

func addSpans(w *segment.Writer, p *pacer, spans []tailSpan) error {
	for i := range spans {
		s := &spans[i]
		w.Begin(s.queue, s.id)
		for m := range s.tail.messages(s.tail.from) {
			if m.Offset < s.start {
				m.Gone, m.Payload = true, nil
			}
			if err := w.Add(&m); err != nil {
				return err
			}
			p.yield(messageHead + len(m.TxnID) + len(m.Headers) + len(m.Payload))
		}
		if err := w.End(); err != nil {
			return err
		}
	}
	return nil
}
