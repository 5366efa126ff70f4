package state

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/golden"

	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// describeOrders describes all partitions without unpacking them, and checks the sums and indexes.
func describeOrders(t *testing.T, s *State) string {
	var e codec.Encoder
	var text strings.Builder
	for p := range s.Partitions.AllViews() {
		e.Buf = e.Buf[:0]
		s.snapshotPartition(&e, p)
		fmt.Fprintf(&text, "%d %d %x\n", p.ID, p.DeadLetters, e.Buf)
		assert.Assert(t, slices.Contains(slices.Collect(p.Queue.ByName.all(s.hashName(p.Name))), p.ID))
		assert.Assert(t, slices.Contains(slices.Collect(s.publicIDs.all(s.hashID(p.UUID))), p.ID))
	}
	for _, q := range s.Queues {
		checkSums(t, s, q)
	}
	assert.Equal(t, s.publicIDs.Len(), s.Partitions.Len())
	return fmt.Sprintln(&text, s.Partitions.Len(), s.Catalog.Files[1].Runs, digestOf(s))
}

func pageEntries(file []byte) [][]byte {
	return slices.DeleteFunc(splitEntries(file), func(entry []byte) bool { return entry[0] != KindPageSnapshot })
}

func TestAChainOfCheckpointsHoldsThePackedPartitionsOfItsLastCut(t *testing.T) {
	for seed := range uint64(24) {
		c := newOrderChanges(seed)
		change := func() {
			for range c.IntN(6) {
				c.apply()
			}
		}
		written := checkChains(t, seed, c.state, c.Rand, change, func(s *State) string { return describeOrders(t, s) })
		assert.Assert(t, len(pageEntries(written)) > 0, "seed %d", seed)
	}
}

func TestACheckpointIsReadAgainOnlyIfItsOtherEntriesAreTooLargeToKeep(t *testing.T) {
	for size, wantReads := range map[int]int{1: 1, maxKeptEntries / 16: 2} {
		c := newOrderChanges(1)
		change := func() {
			for range 200 {
				c.apply()
			}
		}
		change()
		for i := range 16 {
			key := Key{Tenant: DefaultTenant, Space: "s", Name: fmt.Sprint(i)}
			applyEvents(c.state, &RowSet{Row{Key: key, Value: strings.Repeat("v", size)}})
		}
		want := describeOrders(t, c.state)
		file := snapshotEntries(c.state, func() {
			c.state.SavePages()
			change() // these partitions precede their queues
		})
		assert.Assert(t, len(pageEntries(file)) > 0)
		assert.Equal(t, describeOrders(t, loadChain(t, file)), want)
		reads := 0
		assert.NilError(t, New().LoadCheckpoint(func(visit func([]byte) error) error {
			reads++
			return readerOf(splitEntries(file))(visit)
		}))
		assert.Equal(t, reads, wantReads)
	}
}

func TestALaterCheckpointReplacesRecordsWithoutUnpackingThem(t *testing.T) {
	s := finishedOrders(3 * PageSize)
	packAll(s)
	save := func(full bool) []byte {
		defer s.EndSnapshot(true)
		entries := s.BeginSnapshot()
		s.SavePages()
		rest := s.WalkSnapshot(full, WalkStep, func(more []byte) { entries = append(entries, more...) })
		return append(entries, rest...)
	}
	base := save(true)
	pushFlushed(s, PageSize+3)
	addOrder(s, 1)
	packAll(s)
	delta := save(false)
	loaded := loadChain(t, base)
	loaded.tracker.epoch, loaded.underived = loadedEpoch, true
	for _, entry := range pageEntries(delta) {
		assert.NilError(t, loaded.LoadEntry(entry))
	}
	assert.Equal(t, len(pageEntries(delta)), 2)
	assert.Equal(t, loaded.Partitions.Packed(), s.Partitions.Len())
	assert.Equal(t, describeOrders(t, loadChain(t, base, delta)), describeOrders(t, s))
}

// examplePage returns a state and its only page entry, which has a gap, cold runs and every form of cursor.
func examplePage() (s *State, entry []byte) {
	s = finishedOrders(3)
	pushFlushed(s, 3)
	addOrder(s, 1)
	cold := index.Run{Last: 2, Pos: 11, Size: 12, Bytes: 13, LastTime: orderTime}
	applyEvents(s, &PartitionGone{ID: 2}, &GroupSet{ID: 2, Queue: 1, Name: "h"}, &LogStart{Partition: 1, Start: 1},
		&CursorSet{Partition: 1, Cursor: Cursor{Group: 2, Committed: 1}},
		&CursorSet{Partition: 3, Cursor: Cursor{Group: 2, Committed: 5, Inflight: &Inflight{Retry: 1}}},
		&ObjectSet{ObjectInfo{Number: objectBit | 1}},
		&ObjectRuns{Number: objectBit | 1, Runs: []PartitionRun{{3, cold}}})
	p := s.Partitions.Get(3)
	p.RetentionBlocked, p.Oldest = true, p.Created+7
	packAll(s)
	return s, pageEntries(snapshotEntries(s, s.SavePages))[0]
}

func TestTheBytesOfAPageEntryNeverChange(t *testing.T) {
	s, entry := examplePage()
	golden.Assert(t, hex.Dump(entry), "page.golden")
	assert.DeepEqual(t, PageQueues(entry), []queend.QueueID{1, 1, 1})
	loaded := loadChain(t, snapshotEntries(s, s.SavePages))
	assert.Equal(t, describeOrders(t, loaded), describeOrders(t, s))
	assert.Equal(t, loaded.Objects.Runs, 1)
}

// loadPages loads a queue with a group, and then each entry as a checkpoint file.
func loadPages(entries ...[]byte) error {
	s := New()
	first := [][]byte{encodeEvent(&QueueSet{ID: 1}), encodeEvent(&GroupSet{ID: 1, Queue: 1, Popped: true})}
	for _, entry := range append(first, entries...) {
		if err := s.LoadCheckpoint(readerOf([][]byte{entry})); err != nil {
			return err
		}
	}
	s.EndLoad()
	return s.Derive(func(*Partition) {})
}

func TestATruncatedPageEntryIsDamage(t *testing.T) {
	_, entry := examplePage()
	assert.NilError(t, loadPages(entry, entry))
	for size := 1; size < len(entry); size++ {
		assert.ErrorIs(t, loadPages(entry[:size]), codec.ErrDamagedRecord, "%d bytes", size)
		assert.ErrorIs(t, loadPages(entry, entry[:size]), codec.ErrDamagedRecord, "%d bytes", size)
	}
}

// FuzzPageEntry loads an entry alone, and before and after a valid one. It may be refused, but must cause no panic.
func FuzzPageEntry(f *testing.F) {
	_, valid := examplePage()
	f.Add(valid[1:])
	f.Fuzz(func(t *testing.T, fields []byte) {
		entry := append([]byte{KindPageSnapshot}, fields...)
		PageQueues(entry)
		for _, chain := range [][][]byte{{entry}, {valid, entry}, {entry, valid}} {
			if err := loadPages(chain...); err != nil {
				assert.ErrorIs(t, err, codec.ErrDamagedRecord)
			}
		}
	})
}
