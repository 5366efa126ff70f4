package state

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/index"
	"queend/segment"
)

const orderTime = 1_700_000_000 * Second

// timedID returns an id that begins like a UUIDv7.
func timedID(at int64, n queend.PartitionID) (id queend.ID) {
	binary.BigEndian.PutUint64(id[:], uint64(at/Millisecond)<<16|0x7000)
	binary.BigEndian.PutUint64(id[8:], uint64(n))
	return id
}

func addOrder(s *State, queue queend.QueueID) queend.PartitionID {
	id, now := s.LastPartition+1, s.LastTimestamp+1
	name := fmt.Sprintf("order-%08d", id)
	applyEvents(s, &PartitionNew{ID: id, Queue: queue, UUID: timedID(now, id), Name: name, Created: now})
	return id
}

// pushFlushed adds three messages to a partition, as a run of file 1.
func pushFlushed(s *State, id queend.PartitionID) {
	rec, first := NewRecord(s.LastTimestamp+1), s.Partitions.Peek(id).End
	for i := range queend.Offset(3) {
		rec.AddMessage(id, first+i, &segment.Message{TxnID: []byte("id")})
	}
	s.ApplyRecord(rec.Encoder.Buf)
	run := index.Run{
		File: 1, First: first, Last: first + 2, PayloadFrom: first, Pos: 30 << 20, Size: 90, Bytes: 900,
		LastTime: s.LastTimestamp,
	}
	applyEvents(s, &FileRuns{ID: 1, Runs: []PartitionRun{{id, run}}})
}

// finishedOrders returns a state with n partitions of queue 1, which group 1 has completed.
func finishedOrders(n int) *State {
	s := New()
	s.LastTimestamp = orderTime
	applyEvents(s, &QueueSet{ID: 1, Name: "q"}, &GroupSet{ID: 1, Queue: 1, Name: "g", Popped: true})
	for range n {
		id := addOrder(s, 1)
		pushFlushed(s, id)
		delivered := s.LastTimestamp + 50*Millisecond
		s.LastTimestamp += 100 * Millisecond
		applyEvents(s, &CursorSet{Partition: id, Cursor: Cursor{
			Group: 1, Committed: 2, LastDelivery: delivered,
			Settled: timedID(delivered, id), SettledFrom: -1, SettledTo: 2,
		}})
	}
	return s
}

// packAll does a round at a time when all partitions are dormant, and all pages are due.
func packAll(s *State) { s.Pack(max(s.LastTimestamp, s.Partitions.roundAt)+Hour, func() {}) }

func TestAKeptPartitionStaysCurrentAndOnlyItsPageKeepsObjects(t *testing.T) {
	const n = 3 * PageSize
	s := finishedOrders(n)
	table := &s.Partitions
	collect := func(wantOpen int) {
		t.Helper()
		packAll(s)
		runtime.GC()
		packAll(s)
		assert.Equal(t, table.Packed(), n)
		assert.Equal(t, len(table.open), wantOpen)
		assert.Equal(t, table.page(0).objects != nil, wantOpen > 0)
		assert.Assert(t, table.page(PageSize).objects == nil)
	}
	for range 2 { // the second object is decoded from its record
		kept := table.Get(7)
		collect(1)
		copied := table.Peek(7)
		pushFlushed(s, 7)
		assert.Equal(t, kept.End, copied.End+3)
		collect(1)
		assert.Assert(t, table.Keep(copied) == kept)
		collect(0)
	}
	kept := table.Get(7)
	collect(1)
	applyEvents(s, &PartitionGone{ID: 7})
	assert.Assert(t, !kept.Listed)
}
