package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

// meteredRounds runs each task, which must be charged to its own job, and neither to another nor to the requests.
func (r *rig) meteredRounds(pause int64) {
	r.later(pause)
	for _, task := range r.b.tasks() {
		if task.Tick != nil {
			task.Run = steps(func() { task.Tick() })
		}
		before := r.b.Engine.Timings()
		r.must(r.b.Engine.Tasks.RunOnce(task))
		after := r.b.Engine.Timings()
		assert.Equal(r, after.LockWaits, before.LockWaits, "%v took the lock as a request", task.Kind)
		listed := false
		for i, job := range after.Jobs {
			was := before.Jobs[i]
			if job.Name != task.Kind.String() {
				assert.Equal(r, job, was, "during %v", task.Kind)
				continue
			}
			listed = true
			assert.Assert(r, job.Locked-was.Locked <= job.Worked-was.Worked, "%+v after %+v", job, was)
		}
		assert.Assert(r, listed, task.Kind.String())
	}
}

func TestEachHoldOfTheLockCountsForTheJobThatTakesIt(t *testing.T) {
	r := newOffloadRig(t)
	r.cfg.EncryptionKey, r.cfg.HistoryDays = make([]byte, 32), 1
	r.reopen()
	r.populateTimers("timed")
	r.populateJobs("jobs")
	r.populateReceipts("received")
	r.maintenance(true)
	r.spoolTo("q", "p", "spooled")
	r.maintenance(false)
	for _, id := range series("m", 10) {
		r.push(id)
		r.flushed()
	}
	r.push("tail")
	for _, pause := range []int64{
		state.Second, state.Minute, state.Hour, state.Minute, 2 * state.Day, state.Hour, state.Hour,
	} {
		r.meteredRounds(pause)
	}
	assert.Assert(t, len(r.coldKeys()) > 0)
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 60 })
	for range 4 {
		r.meteredRounds(30 * state.Day)
	}
	assert.Equal(t, len(r.coldKeys()), 0)
}

func TestRequestsCountForNoJob(t *testing.T) {
	r := newRig(t)
	before := r.b.Engine.Timings()
	r.push("a", "b")
	r.must(r.b.Store.Checkpointer.Run(true, true)) // as a backup does
	r.pop(2).ack("b=completed")
	r.b.Inspect.Gauges()
	assert.DeepEqual(t, r.b.Engine.Timings().Jobs, before.Jobs)
	assert.Assert(t, r.b.Engine.Timings().LockWaits[0] > before.LockWaits[0])
}
