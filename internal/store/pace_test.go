package store

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
)

// keepRequestsWaiting makes the budget as small as it gets.
func (r *storeRig) keepRequestsWaiting() {
	now := r.engine.Config.Now
	r.engine.Config.Now = func() int64 {
		r.engine.Budget.NoteWait(engine.LongWait)
		return now()
	}
}

func TestAFullTailLeavesNoTimeToRest(t *testing.T) {
	rig := newStoreRig(t)
	size := rig.engine.Config.TailBytes
	for _, c := range []struct {
		tail int64
		want float64
	}{{0, 1}, {size / 2, 1}, {size * 3 / 4, 0.5}, {size, 0}, {3 * size, 0}} {
		rig.state.TailBytes.Store(c.tail)
		if got := rig.headroom(); got != c.want {
			t.Errorf("a tail of %d of %d bytes leaves %v, want %v", c.tail, size, got, c.want)
		}
	}
	rig.state.TailBytes.Store(0)
}

// tickingClock makes a millisecond pass whenever the time is read.
func tickingClock(c *engine.Config) {
	still, ticks := c.Now, new(atomic.Int64)
	c.Now = func() int64 { return still() + ticks.Add(state.Millisecond) }
}

func TestJobsRestAfterTheirWritesUnlessTheDiskIsFull(t *testing.T) {
	rig := newStoreRig(t, tickingClock)
	s := rig.Store
	var rests []int64
	s.rest = func(d int64) { rests = append(rests, d) }
	for _, job := range []struct {
		name  string
		work  func()
		least int64
	}{
		{"flush", rig.mustFlush, 2 * state.Millisecond},
		{"checkpoint", func() { rig.must(rig.Checkpointer.Run(true, false)) }, 2 * state.Millisecond},
		{"merge or deletion", func() { rig.NewPacer(engine.TaskMerge, leisurely, nil).Rest(paceBytes) }, state.Second},
	} {
		for _, full := range []bool{false, true} {
			rig.push("q", 10, fmt.Sprint(job.name, full))
			rig.keepRequestsWaiting()
			rests = nil
			rig.setDiskFull(full)
			job.work()
			rig.setDiskFull(false)
			if full && rests != nil || !full && (rests == nil || rests[0] < job.least) {
				t.Errorf("%s, disk full %v: rests of %v us, want %d or more of the first unless it is", job.name, full, rests, job.least)
			}
		}
	}
}

func TestJobsRestBetweenTheRecordsThatInstallAFile(t *testing.T) {
	r := newStoreRig(t, tickingClock)
	r.InstallStep = 1
	rests := 0
	r.rest = func(int64) {
		if len(r.installing) > 0 {
			rests++
		}
	}
	for round := range mergeFiles {
		for _, queue := range []string{"a", "b", "c"} {
			r.push(queue, 10, fmt.Sprint(round))
		}
		r.keepRequestsWaiting()
		rests = 0
		r.mustFlush()
		assert.Equal(t, rests, 2, "a flush")
	}
	r.keepRequestsWaiting()
	rests = 0
	r.must(r.Merger.RunIfDue())
	assert.Equal(t, rests, 2, "a merge")
}

func TestAFlushRestsWhileItTakesManyTails(t *testing.T) {
	r := newStoreRig(t, tickingClock)
	var last *state.Partition
	for queue := range 2*snapshotStep + 1 {
		last = r.push(fmt.Sprint(queue), 10, "m")
	}
	rests := 0
	r.keepRequestsWaiting()
	r.rest = func(int64) {
		if last.AwaitsFlush {
			rests++
		}
	}
	r.mustFlush()
	assert.Equal(t, rests, 2)
}

func TestAPushIsAdmittedAsSoonAsAnInstallHasMadeRoom(t *testing.T) {
	const budget = 1 << 10
	r := newStoreRig(t, func(c *engine.Config) { c.AdmitBytes, c.TailBytes = budget, budget })
	r.InstallStep = 1
	r.push("large", 10*budget, "m")
	r.push("b", 10, "m")
	r.push("c", 10, "m")
	admitted := r.waitingPush()
	var waiting []int
	r.OnStep = func(step string) {
		if step == "runs announced" {
			waiting = append(waiting, r.engine.Admission.Stats().Waiting)
		}
	}
	r.mustFlush()
	assert.NilError(t, <-admitted)
	assert.DeepEqual(t, waiting, []int{1, 0, 0})
}

func TestAJobRestsLessOnceItIsLate(t *testing.T) {
	r := newStoreRig(t)
	r.keepRequestsWaiting()
	var rests []int64
	r.rest = func(d int64) {
		rests = append(rests, d/state.Millisecond)
		r.time.Add(d)
	}
	pacer := r.NewPacer(engine.TaskMerge, Share, r.After(10*state.Millisecond))
	for range 4 {
		r.time.Add(2 * state.Millisecond)
		pacer.Rest(0)
	}
	assert.DeepEqual(t, rests, []int64{4, 4, 2, 2})
}

func TestAFlushGivesWayUnlessItIsBehindOrTheDiskIsFull(t *testing.T) {
	for _, c := range []struct {
		messages int
		full     bool
		want     int
	}{{4, false, 4}, {4, true, 0}, {8, false, 0}} {
		rig := newStoreRig(t, func(c *engine.Config) { c.TailBytes = 8 * yieldBytes })
		yields := 0
		rig.yield = func() { yields++ }
		rig.push("q", yieldBytes, numberedIDs("m", c.messages)...)
		rig.setDiskFull(c.full)
		rig.mustFlush()
		if yields != c.want {
			t.Errorf("%+v: it gave way %d times", c, yields)
		}
	}
}

func TestAJobThatWasHeldUpDoesNotRestForThat(t *testing.T) {
	rig := newStoreRig(t)
	var rest int64
	rig.rest = func(d int64) { rest += d }
	rig.keepRequestsWaiting()
	job := rig.NewPacer(engine.TaskMerge, Share, nil)
	rig.time.Add(state.Minute)
	job.Rest(0)
	if rest > state.Second/2 {
		t.Errorf("it rests for %d us, and the tail fills meanwhile", rest)
	}
}

func TestTheRestsOfAFlushCountForTheJobThatNeedsIt(t *testing.T) {
	r := newStoreRig(t, tickingClock)
	r.push("q", 10, "m")
	var slept time.Duration
	r.keepRequestsWaiting()
	r.rest = func(int64) {
		time.Sleep(time.Millisecond)
		slept += time.Millisecond
	}
	write := func() error { return r.Checkpointer.checkpoint(engine.TaskCheckpoint, true, true) }
	r.must(r.engine.Tasks.RunOnce(engine.Task{Kind: engine.TaskCheckpoint, Run: write}))
	assert.Assert(t, slept > 0)
	for _, job := range r.engine.Timings().Jobs {
		assert.Equal(t, job.Rested >= slept, job.Name == "checkpoint", "%+v after %v", job, slept)
	}
}

func TestACheckpointFlushesOnlyIfNoFlushHasFollowedItsCut(t *testing.T) {
	for _, follows := range []bool{false, true} {
		r := newStoreRig(t)
		r.push("q", 10, "flushed")
		r.mustFlush()
		p := r.push("q", 10, "before")
		r.OnStep = func(step string) {
			if step == "images" && follows {
				r.mustFlush()
				r.push("q", 10, "after")
			}
		}
		r.must(r.Checkpointer.Run(true, false))
		assert.Equal(t, int(p.Flushed), 2)
		r.crash()
		r.open(r.engine.Config)
		recovered := r.state.Partitions.Get(p.ID)
		assert.Equal(t, recovered.End, p.End)
		assert.Equal(t, int(r.offsetOf(recovered, "before")), 1)
	}
}

func TestAFlushDoesNotRestWhileTheTailsGrowFast(t *testing.T) {
	for filling, want := range map[int64]bool{state.Second: true, 0: false} {
		r := newStoreRig(t, tickingClock)
		rested := false
		r.rest = func(int64) { rested = true }
		r.keepRequestsWaiting()
		r.push("q", fastGrowth/10, "m")
		r.time.Add(filling)
		r.mustFlush()
		assert.Equal(t, rested, want, "filled in %d us", filling)
	}
}
