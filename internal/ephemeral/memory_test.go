package ephemeral

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestTheCountedBytesCoverTheHeap(t *testing.T) {
	const n, noise = 3000, 64 << 10
	long := strings.Repeat("x", 500)
	for shape, add := range map[string]func(r *rig, i string){
		"empty inboxes":  func(r *rig, i string) { r.take(PopRequest{Queue: i}) },
		"full inboxes":   func(r *rig, i string) { r.add(i, "", "1") },
		"leased inboxes": func(r *rig, i string) { r.add(i, "", "1"); r.take(PopRequest{Queue: i}) },
		"messages":       func(r *rig, _ string) { r.add("q", "", "1") },
		"long names":     func(r *rig, i string) { r.add(long+i, long+i, long); r.take(PopRequest{Queue: long + i, Group: long}) },
		"partitions":     func(r *rig, i string) { r.add("q", i, "1"); r.take(PopRequest{Queue: "q", Partition: i}) },
		"groups":         func(r *rig, i string) { r.take(PopRequest{Queue: "q", Group: i}) },
		"leases":         func(r *rig, i string) { r.add("q", "", "1"); r.take(PopRequest{Queue: "q", Group: i, Batch: 9}) },
		"returned messages": func(r *rig, i string) {
			r.add("q", "", "1")
			pop := PopRequest{Tenant: tenant, Queue: "q", Group: i, Batch: 9}
			r.GiveBack(&pop, r.take(pop))
		},
		"inboxes with a returned message": func(r *rig, i string) {
			r.add(i, "", "1")
			r.GiveBack(&PopRequest{Tenant: tenant, Queue: i}, r.take(PopRequest{Queue: i}))
		},
		"drained partitions": func(r *rig, i string) {
			r.add("q", i, slices.Repeat([]string{"1"}, 30)...)
			r.take(PopRequest{Queue: "q", Partition: i, Batch: 29, AutoAck: true})
		},
	} {
		shrinks := 0
		r := newRig(t, engine.EphemeralConfig{OnShrink: func() { shrinks++ }})
		before := liveHeap()
		for i := range n {
			add(r, strconv.Itoa(i))
		}
		heap, counted := liveHeap()-before, r.Stats().Bytes
		t.Logf("%s: %d bytes each, counted as %d", shape, heap/n, counted/n)
		assert.Check(t, heap <= counted+noise, "%s take %d bytes, and count as %d", shape, heap, counted)
		r.advance(600 * state.Second)
		heap = liveHeap() - before
		assert.Check(t, heap <= noise && r.Stats().Bytes == 0, "%s leave %d bytes behind", shape, heap)
		assert.Check(t, (shrinks > 0) == (counted >= shrinkBytes), shape)
	}
}

func TestUnusedQueuesGoOnTime(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{})
	after := func(micros int64, want string) {
		t.Helper()
		r.advance(micros)
		var names []string
		for q := range r.Queues(tenant, "", "") {
			names = append(names, q.Name)
		}
		assert.Equal(t, strings.Join(names, " "), want)
	}
	r.declare("declared", Options{})
	r.take(PopRequest{Queue: "empty"})
	r.add("holding", "", "1")
	w := r.wait(PopRequest{Queue: "polled"})
	after(300*state.Second-1, "declared empty holding polled")
	after(1, "declared holding polled")
	after(300*state.Second-1, "declared holding polled")
	after(1, "declared polled")
	w.gets("")
	after(300*state.Second-1, "declared polled")
	after(1, "declared")
	assert.Equal(t, r.Tick(), state.Never)
}

func TestEmptyInboxesGiveWayToMessages(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{MaxBytes: 1 << 20})
	for i := range 2000 {
		r.take(PopRequest{Queue: strconv.Itoa(i)})
	}
	large := strings.Repeat("1", 800<<10)
	r.declare("feed", Options{MaxLength: 1, Policy: DropOldest})
	r.add("feed", "", large)
	r.add("feed", "", large) // it displaces the first
	assert.ErrorContains(t, r.tryPush("other", "", large), "QUEEN_EPHEMERAL_MAX_BYTES")
	r.checkMemory()
}

func TestAPayloadIsCopied(t *testing.T) {
	r, buffer := newRig(t, engine.EphemeralConfig{}), []byte("1")
	assert.NilError(t, r.Push(t.Context(), &PushRequest{Tenant: tenant, Queue: "q", Payloads: [][]byte{buffer}}))
	buffer[0] = '2'
	assert.Equal(t, payloadsOf(r.take(PopRequest{Queue: "q"})), "1")
}

func TestARefusedPushUsesNoneOfTheRate(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{MaxBytes: 1 << 16, MaxQueues: 1, Rate: engine.Rate{PerSecond: 1, Burst: 2}})
	r.declare("q", Options{MaxLength: 2})
	assert.ErrorContains(t, r.tryPush("q", "", "1", "2", "3"), "can never fit")
	assert.ErrorContains(t, r.tryPush("q", "", strings.Repeat("1", 1<<16)), "memory")
	assert.ErrorContains(t, r.tryPush("other", "", "1"), "too many")
	r.off = true
	assert.ErrorContains(t, r.tryPush("q", "", "1"), "switched off")
	r.off = false
	r.add("q", "", "1", "2")

	r.limits.MaxQueues = 2
	assert.ErrorContains(t, r.tryPush("other", "", "1"), "a second")
	assert.Equal(t, r.Stats().Queues, 1)
}

func TestAFullRingTakesAPushWhenTheMemoryIsFull(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{MaxBytes: 1 << 16})
	r.declare("ring", Options{MaxLength: 2, Policy: DropOldest})
	r.add("ring", "", "1", "2")
	for r.tryPush("other", "", "1") == nil {
	}
	r.take(PopRequest{Queue: "other"})
	r.add("ring", "", "3")
	r.checkMemory()
}
