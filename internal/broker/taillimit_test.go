package broker

import (
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/produce"
)

// pushToEach pushes one message to each of the first n partitions of the queue q.
func (r *rig) pushToEach(n int) {
	r.Helper()
	items := make([]produce.PushItem, n)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: fmt.Sprint(i), Payload: []byte("1")}
	}
	r.pushItems(items)
}

func TestTheTailsMayGrowOnlyWhileThatLengthensTheirRuns(t *testing.T) {
	t.Parallel()
	const tailBytes, partitions = 1 << 20, 1000
	r := newRig(t, func(c *engine.Config) { c.TailBytes = tailBytes })
	limitAfter := func(pushes int) int64 {
		for range pushes {
			r.pushToEach(partitions)
		}
		r.flushed()
		return r.b.Engine.TailLimit()
	}
	assert.Equal(t, limitAfter(2), int64(tailBytes), "new partitions wait for a flush to be packed")
	assert.Equal(t, limitAfter(1), int64(tailBytes), "no partition has had two pushes")
	assert.Equal(t, limitAfter(3), int64(3*tailBytes))
	assert.Equal(t, limitAfter(1), int64(3*tailBytes), "one small flush")
	for range 5 {
		limitAfter(1)
	}
	assert.Equal(t, limitAfter(1), int64(tailBytes))
}

func TestTheTailsGrowOnlyIntoMemoryThatIsReservedForThem(t *testing.T) {
	t.Parallel()
	const tailBytes = 64 << 20
	for memory, want := range map[int64]int64{4 << 30: tailBytes, 6 << 30: 2 * tailBytes, 16 << 30: 3 * tailBytes} {
		r := newRig(t, func(c *engine.Config) {
			c.TailBytes, c.MemoryBytes = tailBytes, memory
			c.MeasureHeap = func(bool) (int64, uint64) { return 0, 0 }
		})
		r.b.checkMemory()
		_, popCaches := r.b.Consumer.CacheBytes()
		reserved := memory - r.b.Telemetry.Health().Memory.Budget
		assert.Equal(t, reserved-popCaches-r.b.Engine.Config.DedupCacheBytes, 2*want)
		r.b.Engine.NoteRevisited(1_000_000)
		assert.Equal(t, r.b.Engine.TailLimit(), want)
	}
}

func TestNewPartitionsCountTowardsAFlush(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *engine.Config) { c.TailBytes = 1 << 20 })
	isFlushedAfterPush := func() bool {
		r.pushToEach(1000)
		r.must(r.b.Store.Flusher.RunIfDue())
		return r.b.Engine.State.TailBytes.Load() == 0
	}
	assert.Assert(t, isFlushedAfterPush(), "they cannot be packed before")
	assert.Assert(t, !isFlushedAfterPush(), "the same messages in known partitions are no reason")
}
