package log

import (
	"fmt"
	"runtime"
	"time"

	"queend"
)

// Stats holds the log's metrics. Counters start at Open.
type Stats struct {
	Groups  uint64
	Records uint64
	Bytes   uint64 // bytes written, including group headers
	Sizes   Spread // histogram of records per group

	// Syncs of log files.
	Syncs     uint64
	SyncTotal time.Duration
	SyncMax   time.Duration
	SyncTimes Spread // histogram of sync times in microseconds

	Synced      queend.LSN // the highest LSN that survives a power cut, in any mode
	Generations int        // on disk
	DiskBytes   int64      // size of all generations
	SpareBytes  int64      // size of the preallocated files not yet in use
}

// Stats returns the current metrics.
func (l *Log) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.stats
	s.Generations = len(l.gens)
	for _, g := range l.gens {
		s.DiskBytes += g.bytes
	}
	s.SpareBytes = l.spares.bytes()
	return s
}

// run is the background committer, for records appended outside a commit batch (see BeginCommitBatch). It
// exits after Close or the first failure.
func (l *Log) run() {
	defer close(l.stopped)
	defer l.blocks.free() // safe, because no commit starts once l.err is set
	tick := l.c.tick
	if l.c.Sync == SyncInterval && tick == nil {
		ticker := time.NewTicker(l.c.SyncInterval)
		defer ticker.Stop()
		tick = ticker.C
	}
	for {
		due := false
		select {
		case <-l.wake:
		case <-tick:
			due = true
		}
		for more := true; more; {
			// Let goroutines that are about to append run first. This makes groups larger and
			// costs nothing when there are none.
			runtime.Gosched()
			select {
			case <-tick: // a busy log must not starve the interval sync
				due = true
			default:
			}
			var err error
			if more, err = l.commitNext(due); err != nil {
				return
			}
			due = false
		}
	}
}

// commitNext commits the next group on the caller's goroutine, after the interval sync if that is
// due. more reports whether there was a group. An error has already stopped the log.
//
// One group is committed at a time, and no timer waits for more records: a lone record commits at
// once, and the next group grows while this one syncs. Overlapping a write with the previous sync
// makes groups smaller, and waiting leaves the disk idle. Both lower throughput.
func (l *Log) commitNext(due bool) (more bool, err error) {
	l.committing.Lock()
	defer l.committing.Unlock()
	if err := l.Err(); err != nil {
		return false, err
	}
	if due {
		err = l.syncWritten()
	}
	g, closing := l.take()
	switch {
	case err != nil:
	case g != nil:
		err = l.commit(g)
	case closing:
		err = l.finish()
	}
	if err != nil {
		l.stop(err)
		notify(l.wake) // makes run exit if this is another goroutine
		if err != ErrClosed && l.c.OnFail != nil {
			go l.c.OnFail(err)
		}
	}
	return g != nil, err
}

// Sync syncs the durable records, whatever Config.Sync says. An error is the failure that stopped the
// log, or ErrClosed.
func (l *Log) Sync() (err error) {
	if l.c.Sync != SyncAlways {
		_, err = l.commitNext(true)
	}
	return err
}

// BeginCommitBatch starts a commit batch (a "turn"), for a goroutine that appends for many requests and
// then commits them itself. Until EndTurn, no Append on any goroutine wakes the committer.
func (l *Log) BeginCommitBatch() { l.turns.Add(1) }

// EndTurn ends a commit batch and returns when all records appended so far are durable, as
// Config.Sync defines it. It commits on the caller's goroutine if needed. An error is the failure
// that stopped the log, or ErrClosed.
func (l *Log) EndTurn() error {
	l.turns.Add(-1)
	last := l.Last()
	for more := true; more && l.Durable() < last; {
		var err error
		if more, err = l.commitNext(false); err != nil {
			return err
		}
	}
	return nil
}

// take dequeues the first group, which then accepts no more records.
func (l *Log) take() (g *group, closing bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		return nil, l.closing
	}
	g = l.queue[0]
	n := copy(l.queue, l.queue[1:])
	l.queue[n] = nil
	l.queue = l.queue[:n]
	l.taken = g
	return g, l.closing
}

// commit makes one group durable and releases its waiters.
func (l *Log) commit(g *group) error {
	last := g.last() // read now, because g.recs is cleared below
	if g.roll {
		if err := l.rotate(g.first); err != nil {
			return fmt.Errorf("begin a generation at LSN %d: %w", g.first, err)
		}
	}
	if len(g.recs) > 0 {
		if err := l.write(g); err != nil {
			return fmt.Errorf("commit LSN %d to %d: %w", g.first, last, err)
		}
	}
	l.mu.Lock()
	l.durable.Store(uint64(last))
	l.taken = nil
	l.gens[len(l.gens)-1].bytes = l.writer.bytes
	if len(g.recs) > 0 {
		l.stats.Groups++
		l.stats.Records += uint64(len(g.recs))
		l.stats.Sizes.add(uint64(len(g.recs)))
	}
	if cap(g.recs) <= maxFreeRecs {
		clear(g.recs)
		l.freeRecs = g.recs[:0]
	}
	g.recs = nil
	l.mu.Unlock()
	close(g.done)
	return l.nextSegmentIfFull(last)
}

// nextSegmentIfFull starts a new segment after LSN last if the current one is full. It runs after
// the waiters are released, so it does not delay them.
func (l *Log) nextSegmentIfFull(last queend.LSN) error {
	if !l.writer.full() {
		return nil
	}
	if l.synced < last {
		if err := l.sync(last); err != nil {
			return err
		}
	}
	if err := l.writer.next(); err != nil {
		return fmt.Errorf("begin a segment behind LSN %d: %w", last, err)
	}
	return nil
}

// maxFreeRecs is the largest capacity of a record slice that is reused for the next group.
const maxFreeRecs = 1 << 16

// write appends a group, and syncs it in SyncAlways mode.
func (l *Log) write(g *group) error {
	before := l.writer.bytes
	if err := l.writer.write(g.first, l.synced, g.recs); err != nil {
		return err
	}
	l.mu.Lock()
	l.stats.Bytes += uint64(l.writer.bytes - before)
	l.mu.Unlock()
	if l.c.Sync == SyncAlways {
		return l.sync(g.last())
	}
	return nil
}

// sync syncs the current segment, which ends with LSN last.
func (l *Log) sync(last queend.LSN) error {
	start := l.now()
	if err := l.writer.sync(); err != nil {
		return err
	}
	l.countSync(start, last)
	return nil
}

// syncWritten is the background sync of SyncInterval.
func (l *Log) syncWritten() error {
	if l.synced == l.Durable() {
		return nil
	}
	return l.sync(l.Durable())
}

func (l *Log) countSync(start time.Time, last queend.LSN) {
	took := l.now().Sub(start)
	l.synced = last
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stats.Synced = last
	l.stats.Syncs++
	l.stats.SyncTotal += took
	l.stats.SyncMax = max(l.stats.SyncMax, took)
	l.stats.SyncTimes.add(uint64(took.Microseconds()))
}

func (l *Log) now() time.Time {
	if l.c.Now == nil {
		return time.Time{}
	}
	return l.c.Now()
}

// rotate closes the current generation and starts the next at LSN first.
func (l *Log) rotate(first queend.LSN) error {
	start := l.now()
	if err := l.writer.close(); err != nil {
		return err
	}
	l.countSync(start, first-1)
	w, err := l.createGeneration(l.writer.number+1, first, l.synced, nil)
	if err != nil {
		return err
	}
	l.writer = w
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gens = append(l.gens, generationInfo{w.number, first, w.bytes})
	return nil
}

// finish syncs and closes the log and writes the clean-shutdown mark. Success is ErrClosed.
func (l *Log) finish() error {
	last := l.Durable()
	if err := l.writer.close(); err != nil {
		return err
	}
	l.synced = last
	l.mu.Lock()
	l.stats.Synced = last
	l.mu.Unlock()
	if err := writeMark(l.files, l.c.Dir, last); err != nil {
		return err
	}
	return ErrClosed
}

// stop fails all waiters with err. No commit may follow, because the contents of the disk are
// unknown after a failure.
func (l *Log) stop(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != ErrClosed {
		err = fmt.Errorf("log: %w", err)
	}
	l.err = err
	for _, g := range l.queue {
		close(g.done)
	}
	if l.taken != nil {
		close(l.taken.done)
	}
	l.queue, l.taken, l.freeRecs = nil, nil, nil
}
