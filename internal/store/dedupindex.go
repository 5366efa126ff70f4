package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"queend"
	"queend/dedup"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/platform"
	"queend/internal/state"
	"queend/segment"
)

// A new id that does not rise with time would have to be looked up in every run of its partition
// that lies in the dedup window. The dedup index answers for all of them at once.
//
// It is derived data and affects only speed. A queue is indexed once its lookups have become
// expensive (see RunIfDue), and until then, as after a restart or an error, they search the runs.
// From then on every flush adds the queue's ids before it installs their runs.

// dedupIndex is a dedup.Index and what it covers. The state lock guards its own fields.
type dedupIndex struct {
	*dedup.Index
	queues map[queend.QueueID]*indexedQueue
	// horizon is the latest time before which expired ids may have been left out.
	horizon int64
}

// indexedQueue is a queue whose ids are added to the index.
type indexedQueue struct {
	index    *dedupIndex
	window   int64 // how long after its push an id is kept; never changes
	began    int64
	used     int64 // when a lookup last needed it
	complete bool  // the ids that were flushed before began have been added too
}

// indexed returns the entry of a queue, or nil. The caller holds the lock.
func (ix *IDIndex) indexed(q *state.Queue) *indexedQueue {
	if ix.index == nil {
		return nil
	}
	return ix.index.queues[q.ID]
}

// covers reports whether the index has all flushed ids of the queue that were pushed at or after a
// time. That is false if the queue's window has been widened.
func (q *indexedQueue) covers(since int64) bool {
	return q != nil && q.complete && since+q.window >= q.index.horizon
}

// add puts the id of a message into a batch.
func (q *indexedQueue) add(b *dedup.Batch, p queend.PartitionID, off queend.Offset, pushed int64, txn []byte) {
	q.addHash(b, p, off, pushed, segment.Hash(txn))
}

// addHash is add, given the segment.Hash of the id.
func (q *indexedQueue) addHash(b *dedup.Batch, p queend.PartitionID, off queend.Offset, pushed int64, hash uint64) {
	b.Add(dedup.Hash(p, hash), off, pushed+q.window)
}

// newFlushBatch returns a batch with room for the ids of a flush.
func newFlushBatch(spans []tailSpan) *dedup.Batch {
	n := 0
	for i := range spans {
		if spans[i].indexed != nil {
			n += int(spans[i].tail.End - spans[i].tail.From)
		}
	}
	b := &dedup.Batch{}
	b.Grow(n)
	return b
}

// indexFlushed adds the ids of a flush to the index. A failure discards the index, but does not fail the flush.
func (ix *IDIndex) indexFlushed(b *dedup.Batch) {
	var x *dedupIndex
	ix.engine.LockedFor(ix.store.Flusher.task, func() { x = ix.index })
	// No index begins during a flush, so x is the one that the batch was made for, or nil.
	if x != nil {
		ix.fail(ix.store.Flusher.task, x, x.Add(b))
	}
}

// fail stops using an index if err is not nil. It leaves deleting the files to RunIfDue,
// because that takes long. The caller must not hold the lock.
func (ix *IDIndex) fail(job engine.TaskKind, x *dedupIndex, err error) {
	if err == nil || errors.Is(err, engine.ErrStopped) || errors.Is(err, dedup.ErrClosed) {
		return // an index is closed only after its failure has been reported
	}
	first := false // every lookup that is under way may fail too
	ix.engine.LockedFor(job, func() {
		if first = ix.index == x; first {
			ix.index, ix.failed = nil, x
		}
	})
	if first {
		ix.engine.Tasks.Report(engine.TaskDedupIndex, fmt.Errorf("%s: %w", ix.store.dir.Dedup(), err))
	}
}

// close deletes the files of the index that a field of the store points to, if any.
func (ix *IDIndex) close(field **dedupIndex) {
	var x *dedupIndex
	ix.engine.LockedFor(engine.TaskDedupIndex, func() { x, *field = *field, nil })
	if x == nil {
		return
	}
	if err := x.Close(); err != nil {
		ix.engine.Tasks.Report(engine.TaskDedupIndex, err)
	}
	ix.store.ids.leaveToIndex(0)
}

// indexFiles makes the files of the dedup index.
type indexFiles struct {
	store   *Store
	last    atomic.Uint64 // the highest file number used
	cleared bool          // clear has run; under IDIndex.mu
}

// clear deletes the files of an earlier process. It does so only once, and new files get higher
// numbers, so one that cannot be deleted is in nobody's way.
func (fs *indexFiles) clear() error {
	if fs.cleared {
		return nil
	}
	fs.cleared = true
	numbers, _, err := datadir.Numbered(fs.store.dir.Dedup(), ".ids")
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	s := fs.store
	// Pushes are slow until the new index is built, which must not wait for rests.
	pacer := s.NewPacer(engine.TaskDedupIndex, leisurely, func() (wanted bool) {
		s.engine.LockedFor(engine.TaskDedupIndex, func() {
			wanted = len(s.IDIndex.demand.due(s.IDIndex.IndexAfter)) > 0
		})
		return wanted
	})
	for n := range numbers {
		fs.last.Store(max(fs.last.Load(), n))
		err = errors.Join(err, datadir.DeleteFile(fs.path(n), pacer.Rest))
	}
	return err
}

func (fs *indexFiles) path(n uint64) string {
	return filepath.Join(fs.store.dir.Dedup(), fmt.Sprintf("%020d.ids", n))
}

func (fs *indexFiles) create() (dedup.File, error) {
	if err := os.MkdirAll(fs.store.dir.Dedup(), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(fs.path(fs.last.Add(1)), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	// The file is never synced, but a burst of write-back would still delay the log's syncs. It
	// has no pacer, which would count the rests of a compaction as work.
	return &indexFile{datadir.NewBackWriter(f, func(int) {}), f, fs.store}, nil
}

// indexFile is a dedup.File.
type indexFile struct {
	*datadir.BackWriter
	file  *os.File
	store *Store
}

func (f *indexFile) ReadAt(b []byte, at int64) (int, error) { return f.file.ReadAt(b, at) }

func (f *indexFile) ReadCached(b []byte, at int64) bool { return platform.ReadCached(f.file, b, at) }

func (f *indexFile) Remove() error {
	pacer := f.store.NewPacer(engine.TaskDedupIndex, leisurely, nil)
	return errors.Join(f.file.Close(), datadir.DeleteFile(f.file.Name(), pacer.Rest))
}
