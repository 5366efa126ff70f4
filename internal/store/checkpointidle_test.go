package store

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestTrafficDuringACheckpointEndsTheIdleOnes(t *testing.T) {
	r := newStoreRig(t)
	r.push("q", 10, "m")
	r.must(r.CheckpointIfDue())
	r.time.Add(idleAfter)
	r.OnStep = func(step string) {
		if step == "checkpoint written" {
			r.push("q", 10, "m")
		}
	}
	r.must(r.CheckpointIfDue())
	r.must(r.CheckpointIfDue())
	assert.Equal(t, r.made.count.Load(), uint64(1))
}

func TestTheWaitForAnotherCheckpointIsNoIdleTime(t *testing.T) {
	r := newStoreRig(t)
	r.push("q", 10, "m")
	r.engine.Config.Now = func() int64 {
		if r.checkpointing.TryLock() { // a backup could take it now, for long
			r.checkpointing.Unlock()
			defer r.time.Add(idleAfter)
		}
		return r.time.Load()
	}
	r.must(r.CheckpointIfDue())
	r.must(r.CheckpointIfDue())
	assert.Equal(t, r.made.count.Load(), uint64(0))
}
