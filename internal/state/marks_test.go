package state

import (
	"math"
	"testing"
)

// Claims rely on the order of marks: they would loop or read a negative number of messages.
func TestMarksOutOfOrderDoNotDecode(t *testing.T) {
	for _, m := range []Marks{
		{},
		{Done: []DoneRange{{5, 3}}},
		{Done: []DoneRange{{-2, 3}}},
		{Done: []DoneRange{{1, 2}, {3, 4}}},
		{Done: []DoneRange{{5, 6}, {1, 2}}},
		{Done: []DoneRange{{1, math.MaxInt64}}},
		{Received: []Received{{Offset: -1, Count: 1}}},
		{Received: []Received{{Offset: 2, Count: 1}, {Offset: 2, Count: 1}}},
	} {
		ev := &CursorSet{Partition: 1, Cursor: Cursor{Group: 1, Inflight: &Inflight{Marks: &m}}}
		if _, err := DecodeRecord(append(make([]byte, 8), encodeEvent(ev)...), func(Event) {}); err == nil {
			t.Errorf("%+v decodes", m)
		}
	}
}
