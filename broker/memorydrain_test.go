package broker

import (
	"testing"

	"gotest.tools/v3/assert"
)

// ackNext pops messages of q and acks each with a status.
func (m *memoryRig) ackNext(count int, status string) {
	m.Helper()
	for range count {
		got := m.pop(1)
		got.ack(sortedIDs(got.Messages) + "=" + status)
	}
}

func TestEveryKindOfGrowthCountsAtOnce(t *testing.T) {
	items := itemsInPartitions(series("n", 2000)...)
	for name, grow := range map[string]func(*memoryRig){
		"dead letters": func(m *memoryRig) {
			for _, id := range series("m", 2000) {
				got := m.popReq(func(r *PopRequest) { r.Pinned, r.Partition, r.Batch = true, "p", 1 })
				(&popped{m.rig, got}).ack(id + "=dlq")
			}
		},
		"cursors": func(m *memoryRig) {
			m.must(errorOnly(m.b.SeekQueue(m.Context(), DefaultTenant, "g", "q", SeekTarget{ToEnd: true})))
		},
		"unpacking": func(m *memoryRig) {
			m.flushed()
			m.b.engine.Pack()
			m.b.checkMemory()
			m.must(m.pushing(items...)())
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMemoryRig(t)
			m.push(series("m", 2000)...)
			m.must(m.pushing(items...)())
			m.fill(65, "high")
			m.collect()
			m.wantLevelAfter(Minute, "high")
			<-m.b.engine.MemorySignal
			grow(m)
			assert.Equal(t, len(m.b.engine.MemorySignal), 1)
			m.setHeap(80)
			m.collect()
			m.wantLevelAfter(0, "full")
		})
	}
}
