package ephemeral

import (
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
)

// long is the length of a queue that takes three holds of the lock to walk.
const long = 2*messagesPerHold + 1000

func newLongRig(t *testing.T, options Options) *rig {
	t.Parallel()
	r := newRig(t, engine.EphemeralConfig{QueueMaxLength: 2 * long})
	r.declare("q", options)
	r.fill("p")
	return r
}

func (r *rig) fill(partition string) {
	for range long / 1000 {
		r.add("q", partition, slices.Repeat([]string{"1"}, 1000)...)
	}
}

func (r *rig) takeAll(req PopRequest) {
	req.Queue, req.Batch = "q", maxItems
	for len(r.take(req)) > 0 {
	}
}

// interrupted checks that a job releases the lock, and calls meanwhile when it first does.
func (r *rig) interrupted(job, meanwhile func()) {
	r.t.Helper()
	paused := false
	r.work = -stepsPerHold // so that a short job does not release it by chance
	r.pause = func() {
		if !paused {
			paused = true
			meanwhile()
		}
	}
	job()
	assert.Assert(r.t, paused, "the lock was never released")
	r.checkMemory()
}

func (r *rig) depthOf(group string) *Depth {
	depth, err := r.Depth(r.t.Context(), tenant, "q", group)
	assert.NilError(r.t, err)
	return depth
}

func (r *rig) holdsSome() {
	held := r.Stats().Messages
	assert.Check(r.t, held > 1 && held < long, "it holds %d messages", held)
}

func TestManyMessagesExpireInSteps(t *testing.T) {
	for name, job := range map[string]func(r *rig){
		"tick":  func(r *rig) { r.Tick() },
		"push":  func(r *rig) { r.add("q", "", "2"); r.take(PopRequest{Queue: "q", AutoAck: true}) },
		"pop":   func(r *rig) { assert.Equal(r.t, len(r.take(PopRequest{Queue: "q"})), 0) },
		"ack":   func(r *rig) { r.GiveBack(&PopRequest{Tenant: tenant, Queue: "q"}, nil) },
		"depth": func(r *rig) { assert.Equal(r.t, r.depthOf("").Pending, int64(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newLongRig(t, Options{TTLSeconds: 1})
			r.clock += state.Second
			r.interrupted(func() { job(r) }, r.holdsSome)
			assert.Equal(t, r.Stats().Drops, Drops{TTL: long})
		})
	}
}

func TestAPushDisplacesManyMessagesInSteps(t *testing.T) {
	r := newLongRig(t, Options{})
	r.declare("q", Options{MaxLength: 1, Policy: DropOldest})
	r.interrupted(func() { r.add("q", "", "2") }, r.holdsSome)
	assert.Equal(t, payloadsOf(r.take(PopRequest{Queue: "q", Batch: 9})), "2")
	assert.Equal(t, r.Stats().Drops, Drops{Bounds: long})
}

func TestAQueueMayBeDeletedBetweenSteps(t *testing.T) {
	for name, job := range map[string]func(r *rig){
		"push":  func(r *rig) { r.add("q", "", "2") },
		"pop":   func(r *rig) { r.clock += state.Second; r.take(PopRequest{Queue: "q"}) },
		"depth": func(r *rig) { r.depthOf("") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newLongRig(t, Options{})
			r.declare("q", Options{MaxLength: 1, Policy: DropOldest, TTLSeconds: 1})
			q, _ := r.queues.Get(queueKey(tenant, "q"))
			r.interrupted(func() { job(r) }, func() { r.remove(q) })
			assert.Equal(t, r.queues.Len()+r.idle.Len()+r.alarms.Len(), 0)
		})
	}
}

func TestALongQueueIsCountedInSteps(t *testing.T) {
	r := newLongRig(t, Options{MaxLength: long, Policy: DropOldest})
	pop := PopRequest{Queue: "q", Group: "g", Batch: 5, AutoAck: true}
	r.take(pop)
	r.add("q", "a", slices.Repeat([]string{"22"}, 7)...) // g skips two
	q, _ := r.queues.Get(queueKey(tenant, "q"))
	count := func(want GroupDepth) func() {
		return func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			assert.Equal(t, r.groupDepth(q, "g", q.group("g")), want)
		}
	}
	assert.DeepEqual(t, r.depthOf("g").Partitions, []PartitionDepth{{"a", 7, 14}, {"p", long - 7, long - 7}})
	r.interrupted(count(GroupDepth{"g", long - 5, 2}), func() { r.take(pop); r.add("q", "", "3") })
	r.interrupted(count(GroupDepth{Name: "g"}), func() { q.reset(); r.add("q", "", "4") })
}

func TestAPopPassesInStepsWhatPopsOfAPartitionHaveRead(t *testing.T) {
	t.Parallel()
	r := newRig(t, engine.EphemeralConfig{QueueMaxLength: 2 * long})
	r.add("q", "other", "2")
	r.fill("p")
	r.add("q", "other", "3")
	r.takeAll(PopRequest{Partition: "p"})
	pop := PopRequest{Queue: "q", Batch: 9}
	assert.Equal(t, payloadsOf(r.take(pop)), "2")
	r.interrupted(func() { assert.Equal(t, payloadsOf(r.take(pop)), "3") }, func() {})
}

func TestTheMemoryIsWithinItsBoundBetweenTheStepsOfAPush(t *testing.T) {
	t.Parallel()
	const large = 5 << 20
	r := newRig(t, engine.EphemeralConfig{MaxBytes: 15 << 19, QueueMaxLength: long, QueueMaxBytes: large})
	r.fill("p")
	r.declare("q", Options{Policy: DropOldest})
	r.pause = r.checkMemory
	r.add("q", "", strings.Repeat("1", large))
	assert.Equal(t, r.Stats().Drops, Drops{Bounds: long})
}
