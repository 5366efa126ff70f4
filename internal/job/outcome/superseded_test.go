package outcome

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

func TestOnlyRetainedMessagesAreSuperseded(t *testing.T) {
	const start = 1 << 40
	s, rec := state.New(), state.NewRecord(1)
	p := &state.Partition{ID: 1, Start: start, End: start + 2*blockBits}
	SupersedeRetained(s, rec, p, []state.OffsetRange{{From: 0, End: 5}, {From: 7, End: start + blockBits + 1}})
	s.ApplyRecord(rec.Encoder.Buf)
	assert.Equal(t, s.Rows.Len(), 2)
	var x Superseded
	assert.Assert(t, x.Has(s, p, start) && x.Has(s, p, start+blockBits) && !x.Has(s, p, start+blockBits+1))
}
