package state

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

func applyEvents(s *State, events ...Event) {
	rec := NewRecord(s.LastTimestamp + 1)
	for _, ev := range events {
		rec.Add(ev)
	}
	s.ApplyRecord(rec.Encoder.Buf)
}

// consumedPartition returns a state in which group 1 has a cursor on partition 1.
func consumedPartition() *State {
	s := New()
	applyEvents(s,
		&QueueSet{ID: 1, Name: "q"}, &PartitionNew{ID: 1, Queue: 1, UUID: queend.ID{1}, Name: "p"}, &GroupSet{ID: 1, Queue: 1, Name: "g"},
		&CursorSet{Partition: 1, Cursor: Cursor{Group: 1, Committed: 7}})
	return s
}

// snapshotEntries takes a full snapshot, and calls meanwhile between its cut and its walk.
func snapshotEntries(s *State, meanwhile func()) []byte {
	entries := s.BeginSnapshot()
	meanwhile()
	rest := s.WalkSnapshot(true, WalkStep, func(more []byte) { entries = append(entries, more...) })
	s.EndSnapshot(false)
	return append(entries, rest...)
}

func splitEntries(file []byte) (entries [][]byte) {
	for len(file) > 0 {
		end := 4 + binary.LittleEndian.Uint32(file)
		entries = append(entries, file[4:end])
		file = file[end:]
	}
	return entries
}

// loadChain loads the entries of a base and of its deltas.
func loadChain(t *testing.T, files ...[]byte) *State {
	t.Helper()
	loaded := New()
	for _, entries := range files {
		assert.NilError(t, loaded.LoadCheckpoint(readerOf(splitEntries(entries))))
	}
	loaded.EndLoad()
	assert.NilError(t, loaded.Derive(func(*Partition) {}))
	return loaded
}

// checkChains writes bases and deltas of a state that changes meanwhile, and abandons some. After each of the others,
// the chain must load as the state was at the cut. It returns the entries of all that were saved.
func checkChains(
	t *testing.T, seed uint64, s *State, r *rand.Rand, change func(), describe func(*State) string,
) []byte {
	t.Helper()
	var chain [][]byte
	var written []byte
	for range 20 {
		change()
		want, full, saved := describe(s), len(chain) == 0 || r.IntN(8) == 0, r.IntN(3) > 0
		entries := s.BeginSnapshot()
		s.SavePages()
		change()
		rest := s.WalkSnapshot(full, 3, func(more []byte) {
			entries = append(entries, more...)
			change()
		})
		if s.EndSnapshot(saved); !saved {
			continue
		}
		if full {
			chain = nil
		}
		chain = append(chain, append(entries, rest...))
		assert.Equal(t, describe(loadChain(t, chain...)), want, "seed %d", seed)
		written = append(written, chain[len(chain)-1]...)
	}
	return written
}

// The record that deletes the group may never become durable, and the checkpoint must then be whole.
func TestASnapshotKeepsTheCursorsOfAGroupThatIsDeletedAfterItsCut(t *testing.T) {
	s := consumedPartition()
	entries := snapshotEntries(s, func() { applyEvents(s, &GroupGone{ID: 1}) })
	loaded := loadChain(t, entries)
	if cur := loaded.Partitions.Get(1).Cursors.Find(1); loaded.Groups[1] == nil || cur == nil || cur.Committed != 7 {
		t.Errorf("group %v has the cursor %v", loaded.Groups[1], cur)
	}
}
