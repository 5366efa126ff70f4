package cluster

import (
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/broker"
)

func TestAVoterWithAFullMemoryClosesTheLeadersGate(t *testing.T) {
	c := startCluster(t, func(testCluster) {})
	_, b := c.leader()
	push(t, b, 0, 1)
	pushNew := func() error {
		_, err := b.Push(t.Context(), broker.DefaultTenant, nil, []broker.PushItem{{Queue: "q", Partition: "new"}})
		return err
	}
	small := c.follower()
	small.stop()
	small.config.Broker.MemoryBytes = 100 << 30
	small.config.Broker.MeasureHeap = func(bool) (int64, uint64) { return 75 << 30, 1 }
	small.start()
	eventually(t, "the leader warns", func() bool { return b.Health().MemoryWarning != "" })
	assert.ErrorContains(t, pushNew(), "the memory of another member is nearly full")
	push(t, b, 1, 2)
	c.awaitEqualDigests()

	small.stop()
	for range 30 {
		time.Sleep(tickInterval)
		assert.ErrorContains(t, pushNew(), "the memory of another member is nearly full")
	}
	small.config.Broker.MemoryBytes *= 2
	small.start()
	eventually(t, "the gate opens", func() bool { return pushNew() == nil })
}
