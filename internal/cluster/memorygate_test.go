package cluster

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestAVoterWithAFullMemoryClosesTheLeadersGate(t *testing.T) {
	c := startCluster(t, func(testCluster) {})
	leader, b := c.leader()
	push(t, b, 0, 1)
	pushNew := func() error {
		_, err := b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil,
			[]produce.PushItem{{Queue: "q", Partition: "new"}})
		return err
	}
	small := c.follower()
	small.stop()
	small.config.Broker.MemoryBytes = 100 << 30
	small.config.Broker.MeasureHeap = func(bool) (int64, uint64) { return 75 << 30, 1 }
	small.start()
	eventually(t, "the leader warns", func() bool { return b.Telemetry.Health().MemoryWarning != "" })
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
	request := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1}
	popped, err := b.Consumer.Pop(t.Context(), request)
	assert.NilError(t, err)
	message := popped.Messages[0]
	ack := consume.AckItem{
		Partition: message.PartitionUUID.String(), TxnID: message.TxnID, Signal: consume.Completed, DelayMS: -1,
	}
	forward := func() error {
		ops := []consume.TxnOp{{Ack: &ack}, {Push: &produce.PushItem{Queue: "q", Partition: "new"}}}
		out, err := b.Consumer.Transaction(t.Context(), state.DefaultTenant, nil, ops, nil, consume.Riders{})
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
	eventually(t, "the leader warns", func() bool { return b.Telemetry.Health().MemoryWarning != "" })
	assert.ErrorContains(t, forward(), "the memory of another member is exhausted")
	restartWith(920 << 30)
	eventually(t, "the worker passes", func() bool { return forward() == nil })
	assert.Assert(t, cmp.Contains(b.Telemetry.Health().MemoryWarning, "is exhausted"))
}

func TestAQueueWithoutAConsumerFitsTheVoterWithTheLeastMemory(t *testing.T) {
	c := startCluster(t, func(testCluster) {})
	_, b := c.leader()
	small := c.follower()
	small.stop()
	small.config.Broker.MemoryBytes = 16 << 20
	small.config.Broker.MeasureHeap = func(bool) (int64, uint64) { return 1 << 20, 1 }
	small.start()
	items := make([]produce.PushItem, 5000)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: strconv.Itoa(i)}
	}
	_, err := b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
	assert.NilError(t, err)
	refuses := func(priorities bool) bool {
		settings := []state.Setting{{Name: "priorities", Bool: priorities}}
		request := admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Settings: settings}
		_, err := b.Admin.Configure(t.Context(), request)
		return err != nil && strings.Contains(err.Error(), "start a consumer before")
	}
	eventually(t, "the leader refuses", func() bool { return !refuses(false) && refuses(true) })
}
