package engine

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestTheVoterWithTheLeastMemoryBoundsTheRoom(t *testing.T) {
	const used = 700 << 20
	e := &Engine{Replica: &Replica{}}
	e.memory.used.Store(used)
	e.memory.budget.Store(100 * used)
	assert.Assert(t, e.trackingRoom(trackerKey{})*trackedBytes > 80*used)

	e.Replica.PeerMemory.Store(int32(MemoryHigh)) // its budget may be as small as 1,000 MiB
	assert.Equal(t, e.trackingRoom(trackerKey{}), 200<<20/trackedBytes)

	e.Replica.PeerMemory.Store(int32(MemoryFull))
	assert.Equal(t, e.trackingRoom(trackerKey{}), fewTracked)
}
