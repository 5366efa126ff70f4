package store

import (
	"fmt"
	"math"
	"slices"
	"sync"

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

// Flusher moves the tails of partitions from memory to segment files.
type Flusher struct {
	store  *Store
	engine *engine.Engine
	state  *state.State
	Signal chan struct{} // receives when the tails are large enough to flush

	mu           sync.Mutex      // held by the flush that runs; guards this block
	task         engine.TaskKind // who is flushing
	lastFlush    queend.LSN      // the last record of the last flush, or 0
	flushedBelow queend.LSN      // earlier records have no message in a tail

	// Under the state lock:
	tails       []queend.PartitionID // partitions for the next flush (see Partition.AwaitsFlush)
	tailSince   int64                // when the first of them was listed
	newTails    int                  // how many of them have never been flushed
	sealedIDs   []uint64             // generations of State.TailIDs left by a failed flush
	flushedRuns int                  // since the start
}

func (t tailSpan) needsOwnFile() bool { return t.tail.Bytes >= ownFileBytes }

// TailGrew lists a partition for the next flush, and triggers one if the tails are large. The
// caller holds the lock.
func (fl *Flusher) TailGrew(p *state.Partition) {
	if !p.AwaitsFlush {
		p.AwaitsFlush = true
		if len(fl.tails) == 0 {
			fl.tailSince = fl.engine.Now()
		}
		fl.tails = append(fl.tails, p.ID)
		if p.Flushed == p.First {
			fl.newTails++
		}
	}
	if fl.areTailsLarge() {
		engine.Notify(fl.Signal)
	}
}

// newPartitionBytes is about what a partition takes besides its messages until its first flush lets it be packed, with
// the collector's headroom. With a partition for each order, that is more than the messages.
const newPartitionBytes = 1 << 10

func (fl *Flusher) areTailsLarge() bool {
	return fl.state.TailBytes.Load()+int64(fl.newTails)*newPartitionBytes > fl.engine.Config.TailBytes/2
}

// RunIfDue checks the disk, and flushes when the tail is large or old, the memory is short, or the last flush
// failed.
func (fl *Flusher) RunIfDue() error {
	fl.engine.Disk.Check()
	due := false
	fl.engine.LockedFor(engine.TaskFlush, func() {
		old := len(fl.tails) > 0 && fl.engine.Now()-fl.tailSince >= fl.engine.Config.SealAgeSeconds*state.Second
		// A partition cannot be packed before its flush. Only new ones count, because steady traffic to many
		// partitions would cause a flush every second, whose short runs take memory too.
		burst := fl.engine.Memory.IsStrainedBy(fl.newTails)
		due = old || burst || fl.areTailsLarge()
	})
	if !due && !fl.engine.Tasks.Failing(engine.TaskFlush) {
		return nil
	}
	_, err := fl.flush(engine.TaskFlush)
	return err
}

// Flush moves every message that is now in a tail into synced segment files. It returns the LSN of
// the last record that installed a flushed file, which may be of an earlier flush, or 0.
func (fl *Flusher) Flush() (queend.LSN, error) { return fl.flush(engine.Request) }

func (fl *Flusher) flush(job engine.TaskKind) (queend.LSN, error) {
	return fl.flushThrough(job, math.MaxUint64)
}

// flushThrough does nothing if an earlier flush has taken the messages through a record. With many partitions, an
// extra flush would add many short runs.
func (fl *Flusher) flushThrough(job engine.TaskKind, record queend.LSN) (lsn queend.LSN, err error) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if record < fl.flushedBelow {
		return fl.lastFlush, nil
	}
	fl.task = job
	defer func() { fl.engine.Tasks.Report(engine.TaskFlush, err) }()
	p := fl.store.NewPacer(job, draining, nil)
	var last queend.LSN
	fl.engine.LockedFor(job, func() {
		last = fl.engine.Log.Last()
		growth := fl.state.TailBytes.Load() * state.Second / max(fl.engine.Now()-fl.tailSince, 1)
		if growth >= fastGrowth {
			p.policy = rushing
		}
	})
	spans, drop := fl.takeTails(p)
	if len(spans) == 0 {
		fl.engine.LockedFor(job, func() { fl.dropTailIDs(drop) })
		return fl.lastFlush, nil
	}
	ids := newFlushBatch(spans)
	files, err := fl.writeSpans(p, spans, ids)
	if err != nil {
		fl.restoreTails(spans, drop)
		return 0, fmt.Errorf("flush: %w", err)
	}
	fl.store.IDIndex.indexFlushed(ids)
	fl.store.step("segments written")
	for i := range files {
		lsn = fl.store.install(job, &files[i], nil, func(n int) {
			fl.engine.Admission.Changed() // each record shrinks the tails, for which pushes may be waiting
			p.Rest(n)
		})
		fl.engine.Admission.AddJoinLag(int64(len(files[i].runs)) * runMemory)
	}
	fl.engine.LockedFor(job, func() { fl.dropTailIDs(drop) })
	fl.lastFlush, fl.flushedBelow = lsn, last+1
	fl.store.step("flushed")
	fl.engine.Admission.Changed()
	return lsn, fl.engine.Local.Sync()
}

// takeTails returns the listed tails and clears the list. It also returns the generations of
// State.TailIDs that these tails cover. Messages that are pushed meanwhile go into this flush or
// the next. It rests between its holds of the lock, for the same reason as install.
func (fl *Flusher) takeTails(pacer *Pacer) (spans []tailSpan, drop []uint64) {
	var list []queend.PartitionID
	fl.engine.LockedFor(fl.task, func() {
		list, fl.tails = fl.tails, nil
		fl.newTails = 0
		drop, fl.sealedIDs = append(fl.sealedIDs, fl.state.TailIDs.Seal()), nil
	})
	slices.Sort(list) // the order of runs in a file, and of partitions in memory
	spans = make([]tailSpan, 0, len(list))
	for part := range slices.Chunk(list, snapshotStep) {
		fl.engine.LockedFor(fl.task, func() {
			for _, p := range fl.state.Partitions.GetAll(part) {
				p.AwaitsFlush = false
				if p.Tail != nil {
					spans = append(spans, tailSpan{
						p: p, queue: p.Queue.ID, id: p.ID, start: p.LocalStart(), tail: p.CurrentTail(), indexed: fl.store.IDIndex.indexed(p.Queue),
						temporary: p.Tail.Bytes < shortTail && fl.flushedRecently(p),
					})
				}
			}
		})
		if len(part) == snapshotStep {
			pacer.Rest(0)
		}
	}
	// A file that is too large to be merged must be compressed now, unless its runs are so short that little would be
	// saved. Those are left to a join, which comes if the load goes on.
	var total int64
	for i := range spans {
		total += spans[i].tail.Bytes
	}
	isRewritten := total < max(fl.engine.Config.SegmentBytes/8*7, int64(len(spans))*joinTiers[1].runBytes/2)
	for i := range spans {
		spans[i].temporary = spans[i].temporary && isRewritten
	}
	return spans, drop
}

// flushedRecently reports whether a partition has a run in one of the last files, which the next
// merge will combine with the file of this flush.
func (fl *Flusher) flushedRecently(p *state.Partition) bool {
	runs := p.Runs()
	return len(runs) > 0 && runs[len(runs)-1].File+MergeFan/2 > fl.store.nextFile
}

// restoreTails undoes takeTails.
func (fl *Flusher) restoreTails(spans []tailSpan, drop []uint64) {
	fl.engine.LockedFor(fl.task, func() {
		fl.sealedIDs = append(fl.sealedIDs, drop...)
		for i := range spans {
			if p := spans[i].p; fl.state.Partitions.Get(p.ID) == p && p.Tail != nil {
				fl.TailGrew(p)
			}
		}
	})
}

// dropTailIDs drops generations of State.TailIDs whose ids are now found in runs.
func (fl *Flusher) dropTailIDs(generations []uint64) {
	for _, g := range generations {
		fl.state.TailIDs.Drop(g)
	}
}

// writeSpans durably writes the files of a flush.
func (fl *Flusher) writeSpans(p *Pacer, spans []tailSpan, ids *dedup.Batch) (_ []writtenFile, err error) {
	var files []writtenFile
	defer func() {
		if err != nil {
			fl.store.discard(files...)
		}
	}()
	// A flush that has fallen behind does not yield, because it would get little CPU time on a busy machine.
	yields := fl.store.NewPacer(fl.task, yielding, func() bool {
		return fl.store.headroom() == 0 || fl.engine.Disk.IsFull()
	})
	write := func(spans []tailSpan) error {
		if len(spans) == 0 {
			return nil
		}
		fill := func(w *segment.Writer) error { return addSpans(w, yields, spans, ids) }
		f, err := fl.store.writeSegment(fl.task, engine.TaskFlush, p.Rest, fill)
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
	w.Grow(len(spans))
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
