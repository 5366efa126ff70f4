package store

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestTrafficDuringACheckpointEndsTheIdleOnes(t *testing.T) {
	r := newStoreRig(t)
	r.push("q", 10, "m")
	r.must(r.Checkpointer.RunIfDue())
	r.time.Add(idleAfter)
	r.OnStep = func(step string) {
		if step == "checkpoint written" {
			r.push("q", 10, "m")
		}
	}
	r.must(r.Checkpointer.RunIfDue())
	r.must(r.Checkpointer.RunIfDue())
	assert.Equal(t, r.Checkpointer.made.count.Load(), uint64(1))
}

func TestTheWaitForAnotherCheckpointIsNoIdleTime(t *testing.T) {
	r := newStoreRig(t)
	r.push("q", 10, "m")
	r.engine.Config.Now = func() int64 {
		if r.Checkpointer.mu.TryLock() { // a backup could take it now, for long
			r.Checkpointer.mu.Unlock()
			defer r.time.Add(idleAfter)
		}
		return r.time.Load()
	}
	r.must(r.Checkpointer.RunIfDue())
	r.must(r.Checkpointer.RunIfDue())
	assert.Equal(t, r.Checkpointer.made.count.Load(), uint64(0))
}
