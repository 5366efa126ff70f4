package server

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestLongCollectionsLeaveOneSpareProcessorUntilTheHeapHasShrunk(t *testing.T) {
	var got []int
	spares := mostSpares
	for _, mebibytes := range []uint64{1, 31, 32, 31, 16, 15, 16} {
		spares = sparesAfter(heapStats{live: 1 << 30, scanned: mebibytes << 20}, spares)
		got = append(got, spares)
	}
	assert.DeepEqual(t, got, []int{3, 3, 1, 1, 1, 3, 3})
}
