package store

import (
	"os"
	"runtime"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/core/engine"
)

// newLagRig returns a store with a running join, and a write budget of the runs of two flushes.
func newLagRig(t *testing.T) *joinRig {
	const flush = joinPartitions * runMemory
	r := newJoinRig(t, func(c *engine.Config) { c.AdmitBytes, c.TailBytes = 2*flush, 2*flush })
	r.rounds(20)
	assert.Assert(t, r.Admission.Fits(2*flush), "flushes count although no join runs")
	r.Locked(func() { r.planJoin(engine.DiskSpace{Room: 1 << 30}) })
	r.rounds(1)
	assert.Assert(t, r.Admission.Fits(2*flush), "a single flush counts")
	return r
}

func TestPushesWaitForAJoinThatFallsBehind(t *testing.T) {
	r := newLagRig(t)
	r.rounds(2)
	assert.Assert(t, !r.Admission.Fits(1))
	admitted := r.waitingPush()
	r.must(r.continueJoin())
	assert.Assert(t, r.join.merge != nil)
	assert.NilError(t, <-admitted)
}

func TestRunsStayBoundedIfFlushesAreFasterThanJoins(t *testing.T) {
	r := newLagRig(t)
	for r.pushed["0"] < 200 {
		r.Locked(func() { r.planJoin(engine.DiskSpace{Room: 1 << 30}) })
		for i := 0; i < 10 && r.Admission.Fits(1); i++ {
			r.rounds(1)
		}
		if r.join.merge != nil {
			r.must(r.continueJoin())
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
			assert.Assert(r.T, r.MergeIfDue() != nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLagRig(t)
			r.rounds(40)
			assert.Assert(t, !r.Admission.Fits(1))
			admitted := r.waitingPush()
			stop(r)
			assert.NilError(t, <-admitted)
			r.rounds(3)
			assert.Assert(t, r.Admission.Fits(r.Config.AdmitBytes))
		})
	}
}

// waitingPush returns once a push waits for the write budget.
func (r *joinRig) waitingPush() <-chan error {
	admitted := make(chan error, 1)
	go func() {
		release, err := r.Admit(r.T.Context(), 1)
		if err == nil {
			release()
		}
		admitted <- err
	}()
	for r.Admission.Stats().Waiting == 0 && len(admitted) == 0 {
		runtime.Gosched()
	}
	return admitted
}
