package engine

import (
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/log"
)

// meteredEngine returns an engine whose meters stand still until pass is called.
func meteredEngine(t *testing.T) (e *Engine, pass func(time.Duration)) {
	e, err := New(Config{})
	assert.NilError(t, err)
	var now atomic.Int64
	e.Meters.now = func() time.Duration { return time.Duration(now.Load()) }
	return e, func(d time.Duration) { now.Add(int64(d)) }
}

func busyJobs(e *Engine) []TaskTimes {
	return slices.DeleteFunc(e.Timings().Jobs, func(j TaskTimes) bool { return j == TaskTimes{Name: j.Name} })
}

func TestAJobIsChargedOnlyForItsOwnTime(t *testing.T) {
	e, pass := meteredEngine(t)
	pass(1)
	assert.NilError(t, e.Tasks.RunOnce(Task{Kind: TaskMerge, Run: func() error {
		pass(2)
		e.Meters.Rest(TaskMerge, func() { pass(4) })
		e.LockedFor(TaskMerge, func() {
			pass(8)
			e.Unlocked(func() { e.Locked(func() { pass(16) }) })
			pass(32)
			assert.DeepEqual(t, busyJobs(e), []TaskTimes{{"merge", 2 + 8 + 16 + 32, 4, 8 + 32}})
		})
		return nil
	}}))
	pass(64)
	assert.DeepEqual(t, busyJobs(e), []TaskTimes{{"merge", 2 + 8 + 16 + 32, 4, 8 + 32}})
	assert.Equal(t, e.Timings().LockWaits, log.Spread{1})
}

func TestARequestTakesAFreeLockWithoutAClockOrAnAllocation(t *testing.T) {
	e, _ := meteredEngine(t)
	e.Meters.now = func() time.Duration { panic("the clock was read") }
	holds := 0
	assert.Equal(t, testing.AllocsPerRun(10, func() { e.Locked(func() { holds++ }) }), 0.0)
}

func TestTheWaitOfARequestFallsIntoItsBucket(t *testing.T) {
	for wait, bucket := range map[time.Duration]int{0: 0, 1000: 0, 1001: 1, 4000: 2, 4001: 3, time.Hour: 24} {
		e, pass := meteredEngine(t)
		now, waiting := e.Meters.now, make(chan struct{}, 1)
		e.Meters.now = func() time.Duration {
			defer Notify(waiting)
			return now()
		}
		var request sync.WaitGroup
		e.Locked(func() {
			request.Go(func() { e.Locked(func() { pass(time.Second) }) })
			<-waiting
			pass(wait)
		})
		request.Wait()
		want := log.Spread{1}
		want[bucket]++
		assert.Equal(t, e.Timings().LockWaits, want)
		assert.Equal(t, e.Timings().LockWaitTotal, wait)
	}
}

func TestATaskRunsUnderItsProfileLabel(t *testing.T) {
	e, _ := meteredEngine(t)
	defer e.Tasks.Stop()
	wake := make(chan struct{})
	e.Tasks.Start(Task{Kind: TaskRedrive, Every: time.Hour, Wake: wake, Run: func() error { return nil }})
	wake <- struct{}{}
	var stacks strings.Builder
	assert.NilError(t, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
	assert.Assert(t, strings.Contains(stacks.String(), `{"job":"redrive"}`), stacks.String())
	assert.Equal(t, taskNames[TaskSnapshotReceive], "snapshot_receive")
}
