package outcome

import (
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/state"
	"queend/segment"
)

func messageOf(x Entry, version byte) *segment.Message {
	var e codec.Encoder
	x.encode(&e, version, x.Group)
	return &segment.Message{TxnID: x.key(version), Payload: e.Buf}
}

func TestARangeCoversExactlyItsOffsets(t *testing.T) {
	x := rangeEntry(Completed, 7, 10, 400)
	x.gaps = []byte{2, 1, 0xac, 2, 3} // after 2 offsets, and after 300 more
	x, err := Decode(messageOf(x, format7Entry))
	assert.NilError(t, err)
	want := []state.OffsetRange{{From: 10, End: 12}, {From: 13, End: 313}, {From: 316, End: 400}}
	assert.DeepEqual(t, slices.Collect(x.Ranges()), want)
	for off := range queend.Offset(410) {
		inOne := slices.ContainsFunc(want, func(r state.OffsetRange) bool { return r.Contains(off) })
		assert.Equal(t, x.covers(off), inOne, off)
	}
}

func FuzzEntry(f *testing.F) {
	job := Job{"acme/~", []byte("a"), state.Address{Partition: 3, Offset: 5}}
	for _, x := range []Entry{
		{Kind: Completed, Job: job, Time: 9, Started: 8, Worker: "w", Value: []byte("1")},
		{Kind: Replayed, Job: job, First: job, To: job}, {Kind: Logged, Job: job, LogBytes: 300},
		{Kind: Skipped, Job: Job{At: job.At}, End: 20, gaps: []byte{1, 2}},
	} {
		for _, version := range []byte{format6Entry, format7Entry} {
			m := messageOf(x, version)
			f.Add(m.TxnID, m.Payload)
		}
	}
	f.Fuzz(func(t *testing.T, key, payload []byte) {
		x, err := Decode(&segment.Message{TxnID: key, Payload: payload})
		if err != nil {
			return
		}
		x.covers(x.End - 1)
		again, err := Decode(&segment.Message{TxnID: key, Payload: x.Redacted(nil)})
		assert.NilError(t, err)
		assert.Assert(t, len(again.Value) == 0 && again.Error == "")
		assert.Assert(t, again.Kind == x.Kind && again.Is(&x.Job) && again.Home == x.Home && again.End == x.End)
		assert.DeepEqual(t, slices.Collect(again.Ranges()), slices.Collect(x.Ranges()))
	})
}
