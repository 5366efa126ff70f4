package transfer

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/client"
)

func TestAnImportForgetsTheIDsOfEachNumberedPartition(t *testing.T) {
	m := &importer{parallel: map[string]bool{"q": false}}
	for id, name := range []string{"Default", "~0", "~1"} {
		assert.NilError(t, m.beginPartition(partitionName{"q", name}))
		m.ids[uint64(id)] = seenID{}
	}
	assert.Equal(t, [3]bool{m.hasSeen(0), m.hasSeen(1), m.hasSeen(2)}, [3]bool{true, false, true})
}

func TestASeekOfAPoolReachesItsPriorities(t *testing.T) {
	rec := &client.Record{}
	assert.Assert(t, seek{partition: "Default", parallel: true, ToBeginning: true}.reaches("~p5", rec))
	assert.Assert(t, !seek{partition: "Default", parallel: true, Offset: new(int64(0))}.reaches("~p5", rec))
	assert.Assert(t, !seek{partition: "Default", ToBeginning: true}.reaches("~p5", rec))
}
