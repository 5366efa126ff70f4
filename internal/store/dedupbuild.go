package store

import (
	"maps"
	"slices"

	"queend"
	"queend/dedup"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

const (
	// indexAfter is how many run searches between two calls of IndexIfDue are worth an index. They
	// take about a millisecond.
	indexAfter = 1000
	// indexBatch is how many ids of stored messages are added to the index at once.
	indexBatch = 256 << 10
	// indexReadStep is how many ids are read from a run at once.
	indexReadStep = 16 << 10
)

// indexDemand notes which queues would have been served better by the index.
type indexDemand struct {
	searches int
	queues   map[queend.QueueID]struct{}
}

func (d *indexDemand) note(q *state.Queue, searches int) {
	if searches <= 0 {
		return
	}
	if d.queues == nil {
		d.queues = map[queend.QueueID]struct{}{}
	}
	d.searches += searches
	d.queues[q.ID] = struct{}{}
}

// IndexIfDue indexes the queues whose lookups have become expensive, and compacts the index.
func (s *Store) IndexIfDue() error {
	s.indexing.Lock()
	defer s.indexing.Unlock()
	if err := s.indexFiles.clear(); err != nil {
		s.Report(engine.JobDedupIndex, err)
		return err
	}
	var due []queend.QueueID
	resting := false
	s.Locked(func() {
		s.forgetOutdatedQueues()
		resting = s.Now() < s.indexRetryAt
		if !resting && !s.DiskIsFull() && s.indexDemand.searches >= s.IndexAfter {
			due = slices.Sorted(maps.Keys(s.indexDemand.queues))
		}
		s.indexDemand = indexDemand{}
	})
	if resting {
		return nil
	}
	if x, err := s.indexQueues(due); err != nil {
		s.failIndex(x, err)
		return err
	}
	err := s.compactIndex()
	if err == nil {
		s.Report(engine.JobDedupIndex, nil)
	}
	return err
}

// forgetOutdatedQueues stops indexing the queues that were deleted or have another window now, and
// allows another attempt at those that could not be read. Their entries expire as usual.
func (s *Store) forgetOutdatedQueues() {
	if s.index == nil {
		return
	}
	maps.DeleteFunc(s.index.queues, func(id queend.QueueID, entry *indexedQueue) bool {
		q := s.State.Queues[id]
		return q == nil || dedupWindow(q) != entry.window || !entry.complete && s.Now() > entry.began+entry.window
	})
}

func dedupWindow(q *state.Queue) int64 { return q.Options.DedupWindowSeconds * state.Second }

// compactIndex compacts the index until nothing is due.
func (s *Store) compactIndex() error {
	for {
		var x *dedupIndex
		var now int64
		s.Locked(func() {
			if x, now = s.index, s.Now(); x != nil {
				x.horizon = max(x.horizon, now)
			}
		})
		if x == nil {
			return nil
		}
		if worked, err := x.Compact(now, s.errStopping); !worked || err != nil {
			s.failIndex(x, err)
			return err
		}
	}
}

func (s *Store) errStopping() error {
	if s.Stopping() {
		return engine.ErrStopped
	}
	return nil
}

// indexQueues makes flushes add the ids of some queues to the index, and then adds the ids that
// were flushed before. It returns the index that an error is about.
func (s *Store) indexQueues(ids []queend.QueueID) (*dedupIndex, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	b := indexBuilder{store: s, pacer: s.pacer(), queues: map[*state.Queue]*indexedQueue{}}
	s.flushing.Lock() // a flush that is under way would neither add its ids nor have its runs yet
	s.Locked(func() { b.begin(ids) })
	s.flushing.Unlock()
	var read []*indexedQueue
	for q, entry := range b.queues {
		switch err := b.addQueue(q, entry); {
		case err == nil:
			read = append(read, entry)
		case !IsDamage(err): // damage is in Health already, and concerns only this queue
			return b.index, err
		}
	}
	if err := b.index.Add(&b.batch); err != nil {
		return b.index, err
	}
	s.Locked(func() {
		for _, entry := range read {
			entry.complete = true
		}
	})
	return b.index, nil
}

// indexBuilder adds the ids of flushed messages to the index.
type indexBuilder struct {
	store  *Store
	pacer  *pacer
	index  *dedupIndex
	queues map[*state.Queue]*indexedQueue
	batch  dedup.Batch
	txn    []byte
}

// begin registers the queues that are not indexed yet. The caller holds the lock.
func (b *indexBuilder) begin(ids []queend.QueueID) {
	s := b.store
	if s.index == nil {
		s.index = &dedupIndex{
			Index:  dedup.NewIndex(s.indexFiles.create, indexBytes(s.Config.DedupCacheBytes), s.Config.Rand.Uint64()),
			queues: map[queend.QueueID]*indexedQueue{},
		}
	}
	b.index, s.index.horizon = s.index, max(s.index.horizon, s.Now())
	for _, id := range ids {
		if q := s.State.Queues[id]; q != nil && s.indexed(q) == nil {
			b.queues[q] = &indexedQueue{index: s.index, window: dedupWindow(q), began: s.index.horizon}
			s.index.queues[id] = b.queues[q]
		}
	}
}

// addQueue adds the runs of a queue that were in its window when it was registered.
func (b *indexBuilder) addQueue(q *state.Queue, entry *indexedQueue) (err error) {
	s := b.store
	var runs []runRead
	for next, more := 0, true; more && err == nil; runs = runs[:0] {
		s.Locked(func() {
			for end := next + snapshotStep; next < min(end, len(q.Order)) && len(runs) < snapshotStep; next++ {
				if p := s.State.Partitions.Get(q.Order[next]); p != nil {
					for _, r := range p.Runs()[p.Runs().SinceTime(entry.began-entry.window):] {
						s.Files.Pin(r.File)
						runs = append(runs, runRead{queue: q.ID, owner: p.ID, run: r})
					}
				}
			}
			more = next < len(q.Order)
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
	for from := n.run.First; from <= n.run.Last; {
		if err := b.store.errStopping(); err != nil {
			return err
		}
		var ids *segment.IDs
		if err := b.store.Files.use(n.run.File, func(r *segment.Reader) (err error) {
			ids, err = r.IDsRange(n.entry(), from, min(from+indexReadStep-1, n.run.Last))
			return err
		}); err != nil {
			return err
		}
		for i := range ids.Len() {
			b.txn = ids.AppendTxnID(b.txn[:0], i)
			entry.add(&b.batch, n.owner, ids.Offset(i), ids.Time(i), b.txn)
		}
		from = ids.Offset(ids.Len()-1) + 1 // a read ends at a block boundary, so none is repeated
		b.pacer.yield(ids.Size())
		if b.batch.Len() >= indexBatch {
			if err := b.index.Add(&b.batch); err != nil {
				return err
			}
		}
	}
	return nil
}
