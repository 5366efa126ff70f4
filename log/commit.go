package log

import (
	"fmt"
	"runtime"
	"time"

	"queend"
)

// Stats counts since Open.
type Stats struct {
	Groups  uint64
	Records uint64
	Bytes   uint64 // of groups as written, with their headers
	Sizes   Spread // groups by their records

	// Syncs are those of the log's files.
	Syncs     uint64
	SyncTotal time.Duration
	SyncMax   time.Duration
	SyncTimes Spread // syncs by microseconds

	Synced      queend.LSN // through here records survive a power cut, in every mode
	Generations int        // on disk
	DiskBytes   int64      // of all generations
	SpareBytes  int64      // of files that wait to become a part of one
}

// Stats returns the counters.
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

// run commits what is appended outside of turns. It ends with Close or the first
// failure.
func (l *Log) run() {
	defer close(l.stopped)
	defer l.direct.free() // nobody commits once the log has an error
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
			// Those that the last group has let go, and those with a record at hand, go
			// first: it makes groups larger, and costs nothing when there are none.
			runtime.Gosched()
			select {
			case <-tick: // also when there is always a group to commit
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

// commitNext commits one group on the caller's goroutine, and before it syncs what
// was written if that is due. more reports whether there was one. The error ends the
// log: others have been told.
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
		l.signal() // run ends, whoever failed
		if err != ErrClosed && l.c.OnFail != nil {
			go l.c.OnFail(err)
		}
	}
	return g != nil, err
}

// BeginTurn is for a goroutine that appends for many and commits for all of them:
// nobody else is woken for what is appended, by whomever, until EndTurn.
func (l *Log) BeginTurn() { l.turns.Add(1) }

// EndTurn returns when everything that was appended before is durable, as
// Config.Sync defines it. The caller's goroutine commits it if nobody else does. An
// error is the failure that stopped the log, or ErrClosed.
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

// take takes the first group off the queue. From here on it does not grow.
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

// commit makes one group durable and lets its waiters go.
func (l *Log) commit(g *group) error {
	last := g.last() // of the records, which the group gives back below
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
	if cap(g.recs) <= maxSpare {
		clear(g.recs)
		l.spare = g.recs[:0]
	}
	g.recs = nil
	l.mu.Unlock()
	close(g.done)
	return l.turn(last)
}

// turn begins another segment if the next group, behind LSN last, belongs there. It
// does so while the waiters of the last one go.
func (l *Log) turn(last queend.LSN) error {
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

// maxSpare is the largest slice of records kept for the next group, in records.
const maxSpare = 1 << 16

// write appends a group and syncs it when the mode says so.
func (l *Log) write(g *group) error {
	before := l.writer.bytes
	if err := l.writer.append(g.first, l.synced, g.recs); err != nil {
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

// sync syncs what was written, through LSN last.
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

// rotate ends the generation being written and begins the next with LSN first.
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
	l.gens = append(l.gens, kept{w.number, first, w.bytes})
	return nil
}

// finish ends the log in good order.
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

// stop lets every waiter go with err. Nothing is committed after it: what is on
// disk is not known after a failure.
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
	l.queue, l.taken, l.spare = nil, nil, nil
}
