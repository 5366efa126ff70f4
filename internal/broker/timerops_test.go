package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/timer"
)

// scheduleMany schedules n timers of queue q for a tenant, an hour ahead.
func scheduleMany(tb testing.TB, b *Broker, tenant queend.ID, n int) {
	tb.Helper()
	for first := 0; first < n; first += b.Engine.Config.TimersMaxOps {
		var ops []timer.Op
		for i := first; i < min(first+b.Engine.Config.TimersMaxOps, n); i++ {
			ops = append(ops, timerOp(fmt.Sprintf("k%07d", i), state.Hour))
		}
		_, err := b.Timers.Apply(tb.Context(), tenant, nil, ops)
		assert.NilError(tb, err)
	}
}

func TestCancellingManyTimersTakesSmallRecordsAndSparesOtherTenants(t *testing.T) {
	const n = 20_000
	r, other := newRig(t), queend.ID{1}
	scheduleMany(t, r.b, state.DefaultTenant, n)
	scheduleMany(t, r.b, other, 3)
	before := r.b.Engine.Log.Last()
	res, err := r.b.Timers.CancelMany(r.Context(), timer.Selection{Tenant: state.DefaultTenant, Queue: "q"})
	r.must(err)
	assert.Equal(t, res, timer.Cancellation{Cancelled: n})
	assert.Assert(t, r.b.Engine.Log.Last()-before >= n/256)
	assert.Equal(t, r.b.Timers.Stats().Cancelled, uint64(n))
	r.reopen()
	assert.Equal(t, r.b.Timers.Stats().Pending, 3)
}

func TestFiringARecurringTimerNowLeavesEachSlotItsOneMessage(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
	op := timerOp("tick", 0)
	op.Cron = "@hourly"
	first := r.applyTimers(op)[0]
	fireNow := func() string {
		fired, err := r.b.Timers.FireNow(r.Context(), state.DefaultTenant, "q", "tick")
		r.must(err)
		return string(fired.TxnID)
	}
	early := fireNow()
	r.reopen()
	r.pass(first.DeliverAt - r.now + state.Second)
	overdue := fireNow()
	r.fireAfter(0)
	late := fireNow()
	r.fireAfter(state.Minute)
	slot := "tick@" + time.UnixMicro(first.DeliverAt).UTC().Format(time.RFC3339)
	r.consumeAll().want(early + " " + overdue + " " + slot + " " + late)
}

func TestARefusedEarlyFiringHoldsNoOtherTimerBack(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxBytes = 1000 })
	first, large := timerOp("first", 0), timerOp("large", state.Hour)
	first.Payload = []byte(`"` + strings.Repeat("x", 600) + `"`)
	large.Payload = first.Payload
	r.applyTimers(first, large)
	r.fireAfter(0)
	_, err := r.b.Timers.FireNow(r.Context(), state.DefaultTenant, "q", "large")
	assert.ErrorContains(t, err, "stays pending")
	r.applyTimers(timerOp("small", 0))
	r.fireAfter(0)
	r.consumeAll().want("first small")
}

func TestAnEarlyFiringThatCannotBeStoredLeavesTheTimerAsItIs(t *testing.T) {
	used := uint64(10)
	r := newRig(t, func(c *engine.Config) {
		c.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil }
	})
	large := timerOp("large", state.Hour)
	large.Payload = []byte(`"` + strings.Repeat("x", 2000) + `"`)
	r.applyTimers(timerOp("small", state.Hour), large)
	r.options(func(o *state.Options) { o.MaxBytes = 1000 })
	f := func(key string, code engine.ErrorCode) {
		t.Helper()
		_, err := r.b.Timers.FireNow(r.Context(), state.DefaultTenant, "q", key)
		refusedWith(t, code, err)
		pending, err := r.b.Timers.Peek(r.Context(), state.DefaultTenant, "q", key)
		assert.NilError(t, err)
		assert.Assert(t, pending != nil && pending.Attempts == 0)
	}
	f("large", engine.CodeConflict)
	used = 99
	r.b.Engine.Disk.Check()
	f("small", engine.CodeStorageFull)
	used = 10
	r.b.Engine.Disk.Check()
	_, err := r.b.Timers.FireNow(r.Context(), state.DefaultTenant, "q", "small")
	r.must(err)
	r.consumeAll().want("small")
}

// BenchmarkCancelAMillionTimers also reports the longest that a read waits meanwhile.
func BenchmarkCancelAMillionTimers(b *testing.B) {
	broker, err := Open(engine.Config{Dir: b.TempDir(), Now: func() int64 { return time.Now().UnixMicro() }})
	assert.NilError(b, err)
	defer func() { assert.NilError(b, broker.Close(b.Context())) }()
	var longest time.Duration
	for range b.N {
		b.StopTimer()
		scheduleMany(b, broker, state.DefaultTenant, 1_000_000)
		b.StartTimer()
		done := make(chan error)
		go func() {
			_, err := broker.Timers.CancelMany(b.Context(), timer.Selection{Tenant: state.DefaultTenant, Queue: "q"})
			done <- err
		}()
		for pending := 1; pending > 0; time.Sleep(time.Millisecond) {
			begin := time.Now()
			pending = broker.Timers.Stats().Pending
			longest = max(longest, time.Since(begin))
		}
		assert.NilError(b, <-done)
	}
	b.ReportMetric(longest.Seconds()*1000, "longest-wait-ms")
}
