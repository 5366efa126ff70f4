package store

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"queend"
	"queend/dedup"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

const (
	// indexAfter is how many run searches between two calls of RunIfDue justify building an
	// index. Together they take about a millisecond.
	indexAfter = 1000
	// widePartitions is the number of partitions beyond which a queue is indexed before its first flush.
	widePartitions = 4096

	// indexBatch is how many ids of stored messages are added to the index at once.
	indexBatch = 256 << 10
)

// indexDemand counts, for each queue, the run searches that the index would have saved.
type indexDemand map[queend.QueueID]int

// IDIndex keeps the dedup index of the queues whose runs are too many to search.
type IDIndex struct {
	store      *Store
	engine     *engine.Engine
	state      *state.State
	IndexAfter int // run searches after which queues are indexed

	mu    sync.Mutex // held while the index is built or compacted
	files indexFiles

	// Under the state lock:
	index  *dedupIndex // nil until a queue needs it, and after a failure
	failed *dedupIndex // an index that has failed and is yet to be closed
	demand indexDemand
}

func (d *indexDemand) note(q *state.Queue, searches int) {
	if searches <= 0 {
		return
	}
	if *d == nil {
		*d = indexDemand{}
	}
	(*d)[q.ID] += searches
}

// due returns the queues to index. The threshold is for all of them together, because many quiet
// queues cost as much as a busy one. A queue that has only seen a retry or two is left out.
func (d indexDemand) due(threshold int) (queues []queend.QueueID) {
	total := 0
	for id, searches := range d {
		total += searches
		if searches >= threshold/100 {
			queues = append(queues, id)
		}
	}
	if total < threshold {
		return nil
	}
	return queues
}

// RunIfDue indexes the queues whose lookups have become expensive, and compacts the index.
func (ix *IDIndex) RunIfDue() error {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if err := ix.files.clear(); err != nil {
		ix.engine.Tasks.Report(engine.TaskDedupIndex, err)
		return err
	}
	var due []queend.QueueID
	resting := func() bool { return ix.failed != nil || ix.engine.Tasks.Pausing(engine.TaskDedupIndex) }
	ix.close(&ix.failed)
	ix.engine.LockedFor(engine.TaskDedupIndex, func() {
		ix.reviseIndexedQueues()
		if !resting() && !ix.engine.Disk.IsFull() {
			due = ix.demand.due(ix.IndexAfter)
		}
		ix.demand = nil
	})
	err := cmp.Or(ix.indexQueues(due), ix.Compact())
	failed := err != nil
	ix.engine.LockedFor(engine.TaskDedupIndex, func() { failed = failed || resting() })
	if !failed {
		ix.engine.Tasks.Report(engine.TaskDedupIndex, nil)
	}
	return err
}

// reviseIndexedQueues stops indexing the queues that were deleted, have no window or a wider one
// now, or have not needed the index for a whole window. Their entries expire as usual. It also
// allows another attempt at a queue that could not be read, but only a few in a window, because
// each adds entries.
func (ix *IDIndex) reviseIndexedQueues() {
	if ix.index == nil {
		return
	}
	for id, entry := range ix.index.queues {
		var window int64
		if q := ix.state.Queues[id]; q != nil {
			window = dedupWindow(q)
		}
		switch idle := ix.engine.Now() - entry.used; {
		case window <= 0, window > entry.window, idle > entry.window, !entry.complete && idle > entry.window/8:
			delete(ix.index.queues, id)
		case window < entry.window:
			narrower := *entry // a flush may be reading the old one
			narrower.window = window
			ix.index.queues[id] = &narrower
		}
	}
}

func dedupWindow(q *state.Queue) int64 { return q.Options.DedupWindowSeconds * state.Second }

// Compact compacts the index until nothing is due. Two may run at once, so each takes at most
// half of the room on the disk.
func (ix *IDIndex) Compact() error {
	for {
		var x *dedupIndex
		var now int64
		ix.engine.LockedFor(engine.TaskDedupIndex, func() {
			if x, now = ix.index, ix.engine.Now(); x != nil {
				x.horizon = max(x.horizon, now)
			}
		})
		if x == nil {
			return nil
		}
		pacer := ix.store.NewPacer(engine.TaskDedupIndex, Share, x.Behind)
		step := func() error {
			pacer.Rest(0)
			return ix.errStopping()
		}
		if worked, err := x.Compact(now, ix.engine.Disk.Room()/2, step); !worked || err != nil {
			ix.fail(engine.TaskDedupIndex, x, err)
			return err
		}
	}
}

func (ix *IDIndex) errStopping() error {
	if ix.engine.Tasks.Stopping() {
		return engine.ErrStopped
	}
	return nil
}

// indexQueues makes flushes add the ids of some queues to the index, and then adds the ids that
// were flushed before. A queue whose runs cannot be read does not keep the others out.
func (ix *IDIndex) indexQueues(ids []queend.QueueID) (unread error) {
	if len(ids) == 0 {
		return nil
	}
	began := ix.engine.Config.Now()
	b := indexBuilder{store: ix.store, queues: map[*state.Queue]*indexedQueue{}}
	ix.store.Flusher.mu.Lock() // a flush that is under way would neither add its ids nor have its runs yet
	ix.engine.LockedFor(engine.TaskDedupIndex, func() { b.begin(ids) })
	ix.store.Flusher.mu.Unlock()
	var read []*indexedQueue
	for q, entry := range b.queues {
		if err := b.addQueue(q, entry); err != nil {
			unread = err
		} else {
			read = append(read, entry)
		}
	}
	b.addBatch()
	b.awaitBatch()
	if b.err != nil {
		ix.fail(engine.TaskDedupIndex, b.index, b.err)
		return b.err
	}
	ix.engine.LockedFor(engine.TaskDedupIndex, func() {
		for _, entry := range read {
			entry.complete, entry.used = true, ix.engine.Now()
		}
	})
	if len(read) > 0 {
		ix.engine.Config.Log.Info("dedup index built", "queues", len(read), "seconds",
			float64(ix.engine.Config.Now()-began)/1e6)
	}
	if unread != nil {
		ix.engine.Tasks.Report(engine.TaskDedupIndex, unread)
	}
	return unread
}

// indexBuilder adds the ids of flushed messages to the index. It neither rests nor yields, because
// every push that searches the runs meanwhile costs many times as much as usual.
type indexBuilder struct {
	store  *Store
	index  *dedupIndex
	queues map[*state.Queue]*indexedQueue
	batch  dedup.Batch
	err    error // an error that ends the whole build; a read error skips only its queue

	// A goroutine adds the previous batch while the next is read, which takes about as long.
	adding   sync.WaitGroup
	previous dedup.Batch
	addErr   error
}

var errNoRoomForIndex = errors.New("the disk is too full to build the dedup index")

// addBatch starts adding the collected ids to the index.
func (b *indexBuilder) addBatch() {
	b.awaitBatch()
	if b.err == nil && b.store.engine.Disk.IsFull() {
		b.err = errNoRoomForIndex
	}
	if b.err == nil {
		b.batch, b.previous = b.previous, b.batch
		b.adding.Go(func() { b.addErr = b.index.Add(&b.previous) })
	}
}

// awaitBatch waits for the work that addBatch has started.
func (b *indexBuilder) awaitBatch() {
	b.adding.Wait()
	b.err = cmp.Or(b.err, b.addErr)
}

// begin registers the queues that are not indexed yet. The caller holds the lock.
func (b *indexBuilder) begin(ids []queend.QueueID) {
	s := b.store
	if s.IDIndex.failed != nil { // it has failed just now, and must be closed first
		b.err = dedup.ErrClosed
		return
	}
	if s.IDIndex.index == nil {
		s.IDIndex.index = &dedupIndex{
			Index:  dedup.NewIndex(s.IDIndex.files.create, s.ids.indexBytes(), s.engine.Config.Rand.Uint64()),
			queues: map[queend.QueueID]*indexedQueue{},
		}
		s.IDIndex.index.OnGrow = s.ids.leaveToIndex
	}
	b.index, s.IDIndex.index.horizon = s.IDIndex.index, max(s.IDIndex.index.horizon, s.engine.Now())
	for _, id := range ids {
		if q := s.state.Queues[id]; q != nil && s.IDIndex.indexed(q) == nil {
			b.queues[q] = &indexedQueue{index: s.IDIndex.index, window: dedupWindow(q), began: s.IDIndex.index.horizon, used: s.IDIndex.index.horizon}
			s.IDIndex.index.queues[id] = b.queues[q]
		}
	}
}

// addQueue adds the runs of a queue that were in its window when it was registered. It returns read
// errors.
func (b *indexBuilder) addQueue(q *state.Queue, entry *indexedQueue) (err error) {
	s := b.store
	var runs []runRead
	for walk, more := q.Walk(), true; more && err == nil && b.err == nil; runs = runs[:0] {
		s.engine.LockedFor(engine.TaskDedupIndex, func() {
			for p := range s.state.Partitions.Views(slices.Values(walk.Next(snapshotStep))) {
				if len(runs) >= snapshotStep {
					walk.From = p.ID
					break
				}
				for _, r := range p.Runs()[p.Runs().SinceTime(entry.began-entry.window):] {
					s.Files.Pin(r.File)
					runs = append(runs, runRead{queue: q.ID, owner: p.ID, run: r})
				}
			}
			more = !walk.Done()
		})
		for i := range runs {
			if err == nil {
				err = b.addRun(&runs[i], entry)
			}
			s.Files.Unpin(runs[i].run.File)
		}
	}
	return err
}

func (b *indexBuilder) addRun(n *runRead, entry *indexedQueue) error {
	if b.ended() {
		return nil
	}
	return b.store.Files.use(n.run.File, func(r *segment.Reader) error {
		return r.Hashes(n.entry(), func(off queend.Offset, pushed int64, hash uint64) bool {
			entry.addHash(&b.batch, n.owner, off, pushed, hash)
			if b.batch.Len() < indexBatch {
				return true
			}
			b.addBatch()
			return !b.ended()
		})
	})
}

// ended reports whether the build has failed. It fails once the broker stops.
func (b *indexBuilder) ended() bool {
	b.err = cmp.Or(b.err, b.store.IDIndex.errStopping())
	return b.err != nil
}
