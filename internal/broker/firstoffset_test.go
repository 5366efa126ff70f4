package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

// removeAfter lets the partition p of q have some messages, and then go as idle.
func (r *rig) removeAfter(ids ...string) {
	r.Helper()
	r.push(ids...)
	r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = "g", true })
	r.leftAfter(state.Hour, "")
}

func (r *rig) fetchAt(off queend.Offset) *inspect.Fetched {
	r.Helper()
	return &r.fetch(0, inspect.FetchEntry{Queue: "q", Partition: "p", Offset: off})[0]
}

func TestR94_OffsetsGoOnAfterAPartitionWasRemoved(t *testing.T) {
	r := newIdleRig(t)
	r.removeAfter("a", "b", "c")
	r.reopen()
	assert.Equal(t, r.fetchAt(3).HighWatermark, queend.Offset(3))
	found, err := r.b.Query.FetchOffsets(t.Context(), state.DefaultTenant,
		[]inspect.OffsetEntry{{Queue: "q", Partition: "p"}})
	r.must(err)
	assert.Equal(t, found[0], inspect.FoundOffset{Queue: "q", Partition: "p", HighWatermark: 3, LogStart: 3})
	r.push("d", "e", "f", "g")
	for range 2 {
		assert.Equal(t, idsOf(r.fetchAt(3)), "3:d 4:e 5:f 6:g ")
		assert.Equal(t, r.fetchAt(2).Error, inspect.FetchOutOfRange) // this reader has missed c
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
		detail, err := shortcut.QueueDetail(r.Context(), r.b.Query, state.DefaultTenant, "q")
		r.must(err)
		assert.Equal(t, detail.Partitions[0].Consumed, want)
	}
	wantConsumed(0)
	r.popAs("g", 1).ack("d=completed")
	wantConsumed(1)
	r.flushed()
	r.idleFor(state.Hour)
	assert.Equal(t, r.b.Engine.State.Partitions.Packed(), 1)
	wantConsumed(1)
	r.checkpointed(true)
	r.reopen()
	wantConsumed(1)
}

func TestR94_AShorterPartitionDoesNotLowerTheFirstOffset(t *testing.T) {
	r := newIdleRig(t)
	r.push("a", "b", "c")
	r.pushTo("q", "short", "x")
	r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = "g", true })
	r.leftAfter(state.Hour, "")
	r.removeAfter("d")
	r.push("e")
	assert.Equal(t, r.part("p").Start, queend.Offset(4))

	r.deleteQueue("q")
	assert.Equal(t, r.b.Engine.State.Rows.Len(), 0)
}

// populateFormat7 stores a partition that does not begin at offset 0, a protection, and the ends of jobs.
func (r *rig) populateFormat7(stage string) {
	queue := "continued-" + stage
	r.settings(queue, "partitionIdleSeconds=777")
	r.b.Engine.Locked(func() {
		s, rec := r.b.Engine.State, r.b.Engine.Begin()
		s.RaiseFirstOffset(rec, s.Queue(state.DefaultTenant, queue), 1000)
		r.b.Engine.Commit(rec)
	})
	r.pushTo(queue, "p", "a")
	r.b.Engine.Locked(func() { // a real replacement would have to wait for an expiry
		p, rec := r.b.Engine.State.PartitionNamed(state.DefaultTenant, queue, "p"), r.b.Engine.Begin()
		at := state.Address{Partition: p.ID, Offset: p.Start}
		key := state.AnnotationKey{Kind: state.Replacement, Queue: p.Queue.ID, At: at}
		rec.Add(&state.AnnotationSet{JobAnnotation: state.JobAnnotation{AnnotationKey: key, Time: rec.Timestamp}})
		r.b.Engine.Commit(rec)
	})
	r.b.Engine.Config.Protections = []engine.Protection{{Name: "JWT_ENABLED", On: true}}
	r.b.recordProtections()
	r.populateEnds("ends-" + stage)
	r.populateRuns("runs-" + stage)
}
