package raftlog

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"gotest.tools/v3/assert"

	"queend"
	"queend/log"
)

func TestAppendRefusesInvalidEntriesWithoutWriting(t *testing.T) {
	l := opened(t, created(t, Base{}))
	assert.NilError(t, l.Append(run(1, 4, 2), 2))
	refused := func(want string, commit uint64, entries ...*raftpb.Entry) {
		t.Helper()
		assert.ErrorContains(t, l.Append(entries, commit), want)
		assert.Equal(t, l.wal.Last(), position(5))
		assert.Equal(t, l.Commit(), uint64(2))
		holds(t, l, run(1, 4, 2))
	}
	next, late := batchEntry(5, 2, 5, 1, 1), batchEntry(6, 2, 6, 1, 1)
	late.Term = new(uint64(3))
	refused("entry 6 of term 3 holds a batch that was planned in term 2", 3, next, late)
	refused("entry 6 begins with LSN 7 where 6 must follow", 3, next, batchEntry(6, 2, 7, 1, 1))
	refused("entry 4 begins with LSN 5 where 4 must follow", 3, batchEntry(4, 3, 5, 1, 1))
	refused("entry 7 stands where 6 must follow", 3, next, batchEntry(7, 2, 6, 1, 1))
	refused("entry 6 would leave a gap", 3, batchEntry(6, 2, 5, 1, 1))
	refused("entry 2 would replace a committed entry", 0, batchEntry(2, 3, 2, 1, 1))
	refused("entry 5 of term 1 follows an entry of term 2", 3, batchEntry(5, 1, 5, 1, 1))
	refused("shorter than its header", 3, &raftpb.Entry{Index: next.Index, Term: next.Term, Data: []byte("x")})
	refused("unknown type", 3, &raftpb.Entry{Index: next.Index, Term: next.Term, Type: raftpb.EntryType(9).Enum()})
	refused("commit index 5 lies beyond", 5)
	refused("commit index 4 lies beyond", 4, batchEntry(3, 3, 3, 1, 1))
	assert.ErrorContains(t, l.Compact(5, nil), "lies beyond")
	assert.NilError(t, l.Append(run(5, 5, 2), 5))

	_, err := slot{}.follow(next, maxEntryBytes+1)
	assert.ErrorContains(t, err, "more than the limit")
}

func TestAppendSyncsOnceAndOnlyForSomethingNew(t *testing.T) {
	c := created(t, Base{})
	c.Sync, c.SegmentBytes = log.SyncAlways, 64<<20
	l := opened(t, c)
	large := []*raftpb.Entry{batchEntry(1, 1, 1, 1, 4<<20), batchEntry(2, 1, 2, 1, 4<<20), batchEntry(3, 1, 3, 1, 10)}
	assert.NilError(t, l.Append(large, 1))
	assert.Equal(t, l.Stats().Syncs, uint64(1))
	assert.NilError(t, l.Append(nil, 1))
	assert.NilError(t, l.Append(nil, 0))
	assert.Equal(t, l.Stats().Syncs, uint64(1))
	assert.NilError(t, l.Append(nil, 2))
	assert.Equal(t, l.Stats().Syncs, uint64(2))
	holds(t, l, large)
}

func TestReadersSeeTheOldLogDuringASync(t *testing.T) {
	c := created(t, Base{})
	var duringSync func()
	c.Sync, c.Now = log.SyncAlways, func() time.Time { // the log reads the clock around each sync
		if duringSync != nil {
			duringSync()
		}
		return time.Time{}
	}
	l := opened(t, c)
	assert.NilError(t, l.Append(run(1, 3, 1), 1))
	checks := 0
	duringSync = func() {
		holds(t, l, run(1, 3, 1))
		assert.Equal(t, l.Commit(), uint64(1))
		checks++
	}
	assert.NilError(t, l.Append(run(2, 5, 2), 4))
	duringSync = nil
	assert.Assert(t, checks > 0)
	holds(t, l, append(run(1, 1, 1), run(2, 5, 2)...))
}

func TestAppendBeginsGenerationsByItself(t *testing.T) {
	l := opened(t, created(t, Base{}))
	l.unrolled.Store(generationBytes - 200)
	for i, want := range []int{2, 2, 3, 3} { // Create and Open have made one each
		assert.NilError(t, l.Append(run(uint64(i+1), uint64(i+1), 1), 0))
		if i != 1 { // the second append begins a generation in the background
			assert.Equal(t, l.Stats().Generations, want)
		}
	}
}

func TestCompactDropsGenerationsAroundReplacedEntries(t *testing.T) {
	c := created(t, Base{})
	l := opened(t, c)
	for _, entries := range [][]*raftpb.Entry{run(1, 9, 1), run(3, 4, 2), run(5, 6, 2), run(6, 7, 3)} {
		assert.NilError(t, l.Append(entries, 0))
		l.Roll()
	}
	assert.NilError(t, l.Append(nil, 1)) // waits for the last Roll
	want := append(append(run(1, 2, 1), run(3, 5, 2)...), run(6, 7, 3)...)
	// There are six generations now. The first step drops that of Create, and each later step drops
	// one more, which makes up for the one that Open adds.
	for _, step := range []struct{ index, generations int }{{2, 5}, {3, 5}, {5, 5}, {6, 5}} {
		assert.NilError(t, l.Compact(uint64(step.index), nil))
		assert.Equal(t, l.Stats().Generations, step.generations, "through %d", step.index)
		holds(t, l, want[step.index:])
		assert.NilError(t, l.Close())
		l = opened(t, c)
		holds(t, l, want[step.index:])
	}
}

func TestClosedLogRefusesChanges(t *testing.T) {
	l := opened(t, created(t, Base{}))
	assert.NilError(t, l.Append(run(1, 2, 1), 2))
	assert.NilError(t, l.Close())
	assert.ErrorIs(t, l.Append(run(3, 3, 1), 2), log.ErrClosed)
	assert.ErrorIs(t, l.Compact(1, nil), log.ErrClosed)
}

func TestReadThatCompactOvertakesStartsAgain(t *testing.T) {
	l := opened(t, created(t, Base{}))
	assert.NilError(t, l.Append(run(1, 5, 1), 0))
	entries, uncached, err := l.locate(4, 6, math.MaxUint64)
	assert.NilError(t, err)
	l.Roll()
	assert.NilError(t, l.Append(run(2, 5, 2), 2))
	overtaken, err := l.load(entries, uncached)
	assert.NilError(t, err)
	assert.Assert(t, !overtaken)
	sameEntries(t, entries, run(4, 5, 1))

	assert.NilError(t, l.Compact(2, nil))
	overtaken, err = l.load(entries, uncached)
	assert.NilError(t, err)
	assert.Assert(t, overtaken)
	holds(t, l, run(3, 5, 2))
}

// The reader asks for the oldest entries, whose files are being dropped and recycled, and for the
// newest, which are being replaced.
func TestEntriesRacingWithCompactAreRightOrCompacted(t *testing.T) {
	c := created(t, Base{})
	c.Sync, c.SegmentBytes, c.SparesAhead, c.CacheBytes = log.SyncAlways, 8<<10, 2, 500
	l := opened(t, c)
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	repeat := func(f func() error) {
		wg.Go(func() {
			for !done.Load() && assert.Check(t, f()) {
			}
		})
	}
	assert.NilError(t, l.Append(run(1, 2, 1), 0))
	repeat(func() error { return readAll(l) })
	repeat(func() error {
		l.Roll()
		return l.Compact(l.Commit(), nil)
	})
	for i := uint64(2); i < 1500; i += 5 {
		assert.NilError(t, l.Append(run(i, i+5, i), i+1))
	}
}

// readAll reads the whole log, whose entries come from run, while it changes.
func readAll(l *Log) error {
	lo := l.Base().Index + 1
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	entries, err := l.Entries(lo, last+1, math.MaxUint64)
	if err == raft.ErrCompacted { // Raft compares the errors like this
		return nil
	}
	for i, e := range entries {
		if e.GetIndex() != lo+uint64(i) || i > 0 && e.GetTerm() < entries[i-1].GetTerm() {
			err = errors.Join(err, fmt.Errorf("entry %d of term %d is out of order", e.GetIndex(), e.GetTerm()))
		}
	}
	return err
}

func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{256, 64 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			c := created(b, Base{})
			c.Sync, c.SparesAhead, c.CacheBytes = log.SyncAlways, 4, 0
			l := opened(b, c)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for i := uint64(1); b.Loop(); i++ {
				assert.NilError(b, l.Append([]*raftpb.Entry{batchEntry(i, 1, queend.LSN(i), 1, size)}, i-1))
				if i%4096 == 0 {
					assert.NilError(b, l.Compact(i-1, nil))
				}
			}
		})
	}
}
