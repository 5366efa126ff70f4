package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

// removeAfter lets the partition p of q have some messages, and then go as idle.
func (r *rig) removeAfter(ids ...string) {
	r.Helper()
	r.push(ids...)
	r.popReq(func(q *PopRequest) { q.Group, q.AutoAck = "g", true })
	r.leftAfter(Hour, "")
}

func (r *rig) fetchAt(off queend.Offset) *Fetched {
	r.Helper()
	return &r.fetch(0, FetchEntry{Queue: "q", Partition: "p", Offset: off})[0]
}

func TestR94_OffsetsGoOnAfterAPartitionWasRemoved(t *testing.T) {
	r := newIdleRig(t)
	r.removeAfter("a", "b", "c")
	r.reopen()
	assert.Equal(t, r.fetchAt(3).HighWatermark, queend.Offset(3))
	found, err := r.b.FetchOffsets(t.Context(), DefaultTenant, []OffsetEntry{{Queue: "q", Partition: "p"}})
	r.must(err)
	assert.Equal(t, found[0], FoundOffset{Queue: "q", Partition: "p", HighWatermark: 3, LogStart: 3})
	r.push("d", "e", "f", "g")
	for range 2 {
		assert.Equal(t, idsOf(r.fetchAt(3)), "3:d 4:e 5:f 6:g ")
		assert.Equal(t, r.fetchAt(2).Error, FetchOutOfRange) // this reader has missed c
		r.flushed()
		r.checkpointed(false)
		r.reopen()
	}
	assert.Equal(t, r.popAs("g", 10).want("d e f g").Messages[0].Offset, queend.Offset(3))
}

func TestR94_OffsetsBelowTheFirstDoNotCountAsConsumed(t *testing.T) {
	r := newIdleRig(t)
	r.removeAfter("a", "b", "c")
	r.settings("q", "completedRetentionSeconds=0")
	r.push("d", "e")
	wantConsumed := func(want int64) {
		t.Helper()
		detail, err := r.b.QueueDetail(r.Context(), DefaultTenant, "q")
		r.must(err)
		assert.Equal(t, detail.Partitions[0].Consumed, want)
	}
	wantConsumed(0)
	r.popAs("g", 1).ack("d=completed")
	wantConsumed(1)
	r.flushed()
	r.idleFor(Hour)
	assert.Equal(t, r.b.engine.State.Partitions.Packed(), 1)
	wantConsumed(1)
	r.checkpointed(true)
	r.reopen()
	wantConsumed(1)
}

func TestR94_AShorterPartitionDoesNotLowerTheFirstOffset(t *testing.T) {
	r := newIdleRig(t)
	r.push("a", "b", "c")
	r.pushTo("q", "short", "x")
	r.popReq(func(q *PopRequest) { q.Group, q.AutoAck = "g", true })
	r.leftAfter(Hour, "")
	r.removeAfter("d")
	r.push("e")
	assert.Equal(t, r.part("p").Start, queend.Offset(4))

	r.deleteQueue("q")
	assert.Equal(t, r.b.engine.State.Rows.Len(), 0)
}

// populateFormat7 stores a partition that does not begin at offset 0, and a protection.
func (r *rig) populateFormat7(stage string) {
	queue := "continued-" + stage
	r.settings(queue, "partitionIdleSeconds=777")
	r.b.engine.Locked(func() {
		s, rec := r.b.engine.State, r.b.engine.Begin()
		s.RaiseFirstOffset(rec, s.Queue(DefaultTenant, queue), 1000)
		r.b.engine.Commit(rec)
	})
	r.pushTo(queue, "p", "a")
	r.b.engine.Config.Protections = []Protection{{Name: "JWT_ENABLED", On: true}}
	r.b.recordProtections()
}
