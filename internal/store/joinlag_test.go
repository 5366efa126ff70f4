package store

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
)

// newLagRig returns a store with a running join, and a write budget of the runs of two flushes.
func newLagRig(t *testing.T) *joinRig {
	const flush = joinPartitions * runMemory
	r := newJoinRig(t, func(c *engine.Config) { c.AdmitBytes, c.TailBytes = 2*flush, 2*flush })
	r.rounds(20)
	assert.Assert(t, r.engine.Admission.Fits(2*flush), "flushes count although no join runs")
	r.engine.Locked(func() { r.Merger.planJoin(engine.DiskSpace{Room: 1 << 30}) })
	r.rounds(1)
	assert.Assert(t, r.engine.Admission.Fits(2*flush), "a single flush counts")
	return r
}

func TestPushesWaitForAJoinThatFallsBehind(t *testing.T) {
	r := newLagRig(t)
	r.rounds(2)
	assert.Assert(t, !r.engine.Admission.Fits(1))
	admitted := r.waitingPush()
	r.must(r.Merger.continueJoin())
	assert.Assert(t, r.Merger.join.merge != nil)
	assert.NilError(t, <-admitted)
}

func TestRunsStayBoundedIfFlushesAreFasterThanJoins(t *testing.T) {
	r := newLagRig(t)
	for r.pushed["0"] < 200 {
		r.engine.Locked(func() { r.Merger.planJoin(engine.DiskSpace{Room: 1 << 30}) })
		for i := 0; i < 10 && r.engine.Admission.Fits(1); i++ {
			r.rounds(1)
		}
		if r.Merger.join.merge != nil {
			r.must(r.Merger.continueJoin())
		}
		runs := r.stored().SegmentRuns
		assert.Assert(t, runs < 30*joinPartitions, "%d runs", runs)
	}
}

func TestPushesDoNotWaitForAJoinThatHasStopped(t *testing.T) {
	for name, stop := range map[string]func(*joinRig){
		"finished": func(r *joinRig) { r.settle() },
		"no room":  func(r *joinRig) { r.setRoom(0); r.settle() },
		"failed": func(r *joinRig) {
			r.must(os.Remove(r.dir.Segment(5)))
			assert.Assert(r.T, r.Merger.RunIfDue() != nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLagRig(t)
			r.rounds(40)
			assert.Assert(t, !r.engine.Admission.Fits(1))
			admitted := r.waitingPush()
			stop(r)
			assert.NilError(t, <-admitted)
			r.rounds(3)
			assert.Assert(t, r.engine.Admission.Fits(r.engine.Config.AdmitBytes))
		})
	}
}

// Nothing slows the records of a follower down, so its lag has no bound.
func TestANewLeaderDoesNotInheritTheLagOfAFollower(t *testing.T) {
	r := newLagRig(t)
	r.rounds(40)
	r.engine.Replica = &engine.Replica{}
	r.engine.Locked(r.engine.Lead)
	r.engine.Replica = nil // the rig has no replicated log
	assert.Assert(t, r.engine.Admission.Fits(r.engine.Config.AdmitBytes))
	r.rounds(3)
	assert.Assert(t, !r.engine.Admission.Fits(1), "later flushes do not count")
}

func TestMergesRestOnlyForRequestsWhileAJoinLags(t *testing.T) {
	for _, lags := range []bool{false, true} {
		t.Run(fmt.Sprint(lags), func(t *testing.T) {
			r := newLagRig(t)
			if lags {
				r.rounds(40)
			}
			var rested int64
			r.rest = func(d int64) { rested += d }
			r.engine.Config.Now = func() int64 { return r.time.Add(state.Millisecond) }
			r.Merger.join.merge.overdue = false
			r.must(r.Merger.continueJoin())
			assert.Equal(t, rested == 0, lags, "rests of %d us", rested)
		})
	}
}

func TestAJoinThatLagsGetsEverySecondTurn(t *testing.T) {
	for lag, want := range map[int64]string{0: "join other other other", 1 << 30: "join other join other"} {
		t.Run(want, func(t *testing.T) {
			r := newLagRig(t)
			for range 4 * mergeFiles {
				r.add("small", 10)
				r.mustFlush()
			}
			r.engine.Admission.SetJoining(false) // forgets the lag of these flushes
			r.engine.Admission.SetJoining(true)
			r.engine.Admission.AddJoinLag(lag)
			join := r.Merger.join.merge
			left := len(join.partitions)
			var turns []string
			r.OnStep = func(step string) {
				if step == "merged" {
					turns = append(turns, map[bool]string{true: "join", false: "other"}[len(join.partitions) < left])
					left = len(join.partitions)
				}
			}
			r.must(r.Merger.RunIfDue())
			assert.Equal(t, strings.Join(turns[:4], " "), want)
		})
	}
}

// waitingPush returns once a push waits for the write budget.
func (r *storeRig) waitingPush() <-chan error {
	admitted := make(chan error, 1)
	go func() {
		release, err := r.engine.Admission.Admit(r.T.Context(), 1)
		if err == nil {
			release()
		}
		admitted <- err
	}()
	for r.engine.Admission.Stats().Waiting == 0 && len(admitted) == 0 {
		runtime.Gosched()
	}
	return admitted
}
