package engine

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

func TestTheVoterWithTheLeastMemoryBoundsTheRoom(t *testing.T) {
	const used = 700 << 20
	e := &Engine{Replica: &Replica{}}
	e.Memory.engine = e
	e.Memory.used.Store(used)
	e.Memory.budget.Store(100 * used)
	assert.Assert(t, e.Memory.trackingRoom(trackerKey{})*trackedBytes > 80*used)

	e.Replica.SetPeerMemory(MemoryStatus{Budget: 1000 << 20})
	assert.Equal(t, e.Memory.trackingRoom(trackerKey{}), 200<<20/trackedBytes)
	assert.Equal(t, e.Memory.keptRoom(), 200<<20/trackedBytes)

	e.Memory.used.Store(0) // a leader without a limit measures nothing
	e.Memory.budget.Store(0)
	e.Replica.SetPeerMemory(MemoryStatus{Used: used, Budget: used})
	assert.Equal(t, e.Memory.trackingRoom(trackerKey{}), fewTracked)
	assert.Assert(t, e.Memory.AllowanceFor(&state.Record{Drains: true}) > 0,
		"the member has not reported a spent reserve")
}
