package state

import (
	"encoding/binary"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

// checkpointInto takes a checkpoint of s and loads it into another state.
func checkpointInto(t *testing.T, loaded, s *State, full bool, meanwhile ...Event) {
	t.Helper()
	entries := s.BeginSnapshot()
	applyEvents(s, meanwhile...)
	entries = append(entries, s.WalkSnapshot(full, WalkStep, func(more []byte) { entries = append(entries, more...) })...)
	s.EndSnapshot(true)
	assert.NilError(t, loaded.LoadCheckpoint(func(visit func([]byte) error) error {
		for rest := entries; len(rest) > 0; {
			end := 4 + binary.LittleEndian.Uint32(rest)
			assert.NilError(t, visit(rest[4:end]))
			rest = rest[end:]
		}
		return nil
	}))
}

func TestCheckpointsHaveTheMetadataAndCursorsOfTheirCut(t *testing.T) {
	s, loaded := consumedPartition(), New()
	set := func(text string) Event { return &MetadataSet{Partition: 1, Group: 1, Text: text} }
	want := func(metadata string, cursor bool) {
		t.Helper()
		p := loaded.Partitions.Get(1)
		assert.Equal(t, p.Metadata(1), metadata)
		assert.Equal(t, p.Cursors.Find(1) != nil, cursor)
	}
	applyEvents(s, set("first"))
	checkpointInto(t, loaded, s, true, set("second"))
	want("first", true)
	checkpointInto(t, loaded, s, false, &CursorGone{Partition: 1, Group: 1})
	want("second", true)
	checkpointInto(t, loaded, s, false)
	want("", false)
	applyEvents(s, &CursorSet{Partition: 1, Cursor: Cursor{Group: 1}}, set("third"))
	checkpointInto(t, loaded, s, false, &GroupGone{ID: 1})
	want("third", true)
	loaded = New()
	checkpointInto(t, loaded, s, true)
	want("", false)
}

func TestTheDigestCoversMetadata(t *testing.T) {
	digest := func(text string) (d Digest) {
		s := consumedPartition()
		applyEvents(s, &MetadataSet{Partition: 1, Group: 1, Text: text})
		d.Add(snapshotEntries(s, func() {}))
		return d
	}
	first := digest("a")
	assert.Assert(t, first == digest("a") && first != digest("b") && first != digest(""))
}

func TestRemovingACursorKeepsTheOthersInOrder(t *testing.T) {
	for _, order := range [][]queend.GroupID{{1, 2, 3}, {3, 2, 1}, {2, 2, 4, 1, 3, 3}} {
		var list CursorList
		want := []queend.GroupID{1, 2, 3}
		for _, g := range want {
			list.put(&Cursor{Group: g})
		}
		for _, g := range order {
			list.remove(g)
			want = slices.DeleteFunc(want, func(x queend.GroupID) bool { return x == g })
			var got []queend.GroupID
			for cur := range list.All() {
				got = append(got, cur.Group)
			}
			assert.Assert(t, slices.Equal(got, want), "after %d of %v: %v", g, order, got)
		}
	}
}
