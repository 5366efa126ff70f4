package ephemeral

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
)

func TestAPushWakesOnePopOfEachLineAndThatWakesTheNext(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{})
	a := PopRequest{Queue: "q", Group: "a"}
	first, second, third := r.wait(a), r.wait(a), r.wait(a)
	pinned := r.wait(PopRequest{Queue: "q", Group: "b", Partition: "p"})
	elsewhere := r.wait(PopRequest{Queue: "q", Group: "b", Partition: "other"})
	first.staysParked() // and keeps its turn
	r.add("q", "p", "1", "2")
	assert.Assert(t, !second.woken && !elsewhere.woken)
	first.gets("1")
	second.gets("2")
	pinned.gets("1")
	assert.Assert(t, !third.woken)
	r.advance(30 * state.Second)
	assert.Equal(t, third.gets("1")[0].Attempts, int64(2))
	r.advance(30*state.Second - 1)
	assert.Assert(t, !elsewhere.woken)
	r.advance(1)
	elsewhere.gets("")
}

func TestAPopWhoseClientHasGonePassesItsMessageOn(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{RetryLimit: 1})
	there, req := true, PopRequest{Tenant: tenant, Queue: "q"}
	gone := r.wait(PopRequest{Queue: "q", AutoAck: true, StillThere: func() bool { return there }})
	leaving, unwritten, last := r.wait(req), r.wait(req), r.wait(req)
	r.add("q", "", "1")
	there = false
	gone.gets("")
	leaving.Leave()
	r.GiveBack(&req, unwritten.gets("1"))
	assert.Equal(t, last.gets("1")[0].Attempts, int64(1))
}

func TestAWindowBeginsWithItsFirstMessage(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{})
	r.declare("q", Options{WindowMS: 100, WindowCount: 3})
	w := r.wait(PopRequest{Queue: "q", Batch: 9})
	r.advance(state.Second)
	for _, payload := range []string{"1", "2"} {
		r.add("q", "", payload)
		w.staysParked()
		r.advance(50 * state.Millisecond)
	}
	w.gets("1 2")
}

func TestStoppingEndsAllWaits(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{})
	var all []*waiter
	for i := range 2 * stepsPerHold {
		all = append(all, r.wait(PopRequest{Queue: "q", Group: strconv.Itoa(i)}))
	}
	r.StopWaiting()
	for _, w := range all {
		w.gets("")
	}
	assert.Equal(t, len(r.take(PopRequest{Queue: "q", WaitMS: 1000})), 0)
}

func TestTrafficNeedsNoStateLock(t *testing.T) {
	r := newRig(t, engine.EphemeralConfig{Rate: engine.Rate{PerSecond: 9}})
	r.engine.Locked(func() {
		r.add("q", "", "1")
		outcomes, err := r.Ack(t.Context(), &AckRequest{tenant, "q", "", []Ack{{ID: r.take(PopRequest{Queue: "q"})[0].ID}}})
		assert.Assert(t, err == nil && outcomes[0] == Acked)
		r.advance(state.Hour)
	})
}

// The clock stands, so a lost wake-up would leave a pop waiting for ever.
func TestConcurrentPopsGetEveryMessageOnce(t *testing.T) {
	const groups, poppers, each = 3, 4, 300
	r := newRig(t, engine.EphemeralConfig{})
	var sums [groups]atomic.Int64
	var running sync.WaitGroup
	for g := range groups {
		req := PopRequest{Tenant: tenant, Queue: "q", Group: strconv.Itoa(g), AutoAck: true}
		r.take(req)
		req.WaitMS = 1
		for range poppers {
			running.Go(func() {
				for range each {
					messages, err := r.Pop(t.Context(), &req)
					n, malformed := strconv.Atoi(payloadsOf(messages))
					assert.Check(t, err == nil && malformed == nil)
					sums[g].Add(int64(n))
				}
			})
		}
	}
	for i := 0; i < poppers*each; i += 2 {
		r.add("q", strconv.Itoa(i%3), strconv.Itoa(i), strconv.Itoa(i+1))
	}
	running.Wait()
	for g := range sums {
		assert.Equal(t, sums[g].Load(), int64(poppers*each*(poppers*each-1)/2))
	}
	r.checkMemory()
}
