package cluster

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/internal/broker"
)

func TestAVoterWithAFullMemoryClosesTheLeadersGate(t *testing.T) {
	c := startCluster(t, func(testCluster) {})
	leader, b := c.leader()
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
	for _, m := range leader.Status().Members {
		assert.Equal(t, m.MemoryFull, m.Address == small.address)
	}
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

func TestWorkersUseTheReserveOfTheVoterWithTheLeastMemory(t *testing.T) {
	c := startCluster(t, func(testCluster) {})
	_, b := c.leader()
	push(t, b, 0, 1)
	request := broker.PopRequest{Tenant: broker.DefaultTenant, Queue: "q", Batch: 1}
	popped, err := b.Pop(t.Context(), request)
	assert.NilError(t, err)
	message := popped.Messages[0]
	ack := broker.AckItem{
		Partition: message.PartitionUUID.String(), TxnID: message.TxnID, Signal: broker.Completed, DelayMS: -1,
	}
	forward := func() error {
		ops := []broker.TxnOp{{Ack: &ack}, {Push: &broker.PushItem{Queue: "q", Partition: "new"}}}
		out, err := b.Transaction(t.Context(), broker.DefaultTenant, nil, ops, nil)
		assert.Assert(t, err != nil || out.Success, out.Error)
		return err
	}
	small := c.follower()
	restartWith := func(heap int64) {
		small.stop()
		small.config.Broker.MemoryBytes = 1000 << 30
		small.config.Broker.MeasureHeap = func(bool) (int64, uint64) { return heap, 1 }
		small.start()
	}
	restartWith(970 << 30)
	eventually(t, "the leader warns", func() bool { return b.Health().MemoryWarning != "" })
	assert.ErrorContains(t, forward(), "the memory of another member is exhausted")
	restartWith(920 << 30)
	eventually(t, "the worker passes", func() bool { return forward() == nil })
	assert.Assert(t, cmp.Contains(b.Health().MemoryWarning, "is exhausted"))
}

func TestAQueueWithoutAConsumerFitsTheVoterWithTheLeastMemory(t *testing.T) {
	c := startCluster(t, func(testCluster) {})
	_, b := c.leader()
	small := c.follower()
	small.stop()
	small.config.Broker.MemoryBytes = 16 << 20
	small.config.Broker.MeasureHeap = func(bool) (int64, uint64) { return 1 << 20, 1 }
	small.start()
	items := make([]broker.PushItem, 5000)
	for i := range items {
		items[i] = broker.PushItem{Queue: "q", Partition: strconv.Itoa(i)}
	}
	_, err := b.Push(t.Context(), broker.DefaultTenant, nil, items)
	assert.NilError(t, err)
	refuses := func(priorities bool) bool {
		settings := []broker.Setting{{Name: "priorities", Bool: priorities}}
		request := broker.Configure{Tenant: broker.DefaultTenant, Queue: "q", Settings: settings}
		_, err := b.Configure(t.Context(), request)
		return err != nil && strings.Contains(err.Error(), "start a consumer before")
	}
	eventually(t, "the leader refuses", func() bool { return !refuses(false) && refuses(true) })
}
