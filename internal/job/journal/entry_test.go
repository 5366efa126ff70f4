package journal

import (
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

var everyKind = []Entry{
	{Kind: Step, At: 1, Name: "charge", Value: `"paid"`},
	{Kind: Step, At: 2, Name: "refund", Error: "declined"},
	{Kind: Sleep, At: 3, Name: "nap", Until: 1 << 60},
	{Kind: Wait, At: 4, Name: "approval", Event: "approved", Until: 5},
	{Kind: Event, At: 5, Name: "approved", Number: 1, ID: "once", Value: "true"},
	{Kind: Received, At: 6, Name: "approval", Number: 1},
	{Kind: Children, At: 7, Name: "pack", Number: 1, Count: 2},
	{Kind: Child, At: 8, Number: 2, Queue: "parcels", ID: "p", State: "completed", Omitted: true},
}

// recode encodes entries in as many chunks as they need, and decodes those.
func recode(t *testing.T, entries []Entry) (again []Entry) {
	for len(entries) > 0 {
		chunk, n := Encode(entries)
		some, err := Decode(chunk, entries[0].Index)
		assert.NilError(t, err)
		assert.Equal(t, len(some), n)
		again, entries = append(again, some...), entries[n:]
	}
	return again
}

func TestEntriesSurviveTheirEncoding(t *testing.T) {
	entries := slices.Concat(everyKind, []Entry{{Kind: Step, Value: strings.Repeat("1", chunkBytes)}}, everyKind)
	for i := range entries {
		entries[i].Index = int64(7 + i)
	}
	assert.DeepEqual(t, recode(t, entries), entries)
}

func TestAChunkThatEndsInsideAnEntryIsRefused(t *testing.T) {
	for i := range everyKind {
		chunk, _ := Encode(everyKind[i : i+1])
		for n := 1; n < len(chunk); n++ {
			_, err := Decode(chunk[:n], 0)
			assert.Assert(t, err != nil, "entry %d is accepted with %d of its %d bytes", i, n, len(chunk))
		}
	}
}

func FuzzDecode(f *testing.F) {
	for i := range everyKind {
		chunk, _ := Encode(everyKind[i:])
		f.Add(chunk)
	}
	for _, unknown := range []Kind{0, Child + 1} {
		chunk, _ := Encode([]Entry{{Kind: unknown}})
		f.Add(chunk)
	}
	f.Fuzz(func(t *testing.T, chunk []byte) {
		const first = 3
		entries, err := Decode(chunk, first)
		if err != nil {
			return
		}
		var textBytes int64
		for i, x := range entries {
			assert.Equal(t, x.Index, int64(first+i))
			assert.Assert(t, KindNames[x.Kind] != "")
			textBytes += x.Size() - entryOverhead
		}
		assert.Assert(t, textBytes <= int64(len(chunk)))
		assert.Assert(t, slices.Equal(recode(t, entries), entries))
	})
}
