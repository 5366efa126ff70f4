package broker

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/log"
)

// timerBench is a broker with a manual clock, and n timers with 256-byte payloads in segment files.
func timerBench(b *testing.B, n int, delay func(*rand.Rand) int64) (br *Broker, now *int64) {
	now = new(1_700_000_000 * state.Second)
	br, err := Open(engine.Config{
		Dir: b.TempDir(), Now: func() int64 { return *now }, Manual: true, Sync: log.SyncAlways,
	})
	assert.NilError(b, err)
	random, ops := rand.New(rand.NewPCG(1, 2)), make([]timer.Op, 250)
	for range n / len(ops) {
		for i := range ops {
			key := fmt.Sprintf("order-%012x", random.Uint64()>>16)
			ops[i] = timer.Op{Queue: "reminders", Key: key, TxnID: []byte(key), Delay: delay(random), Payload: fmt.Appendf(nil, `"%0254x"`, random.Uint64())}
		}
		_, err := br.Timers.Apply(b.Context(), state.DefaultTenant, nil, ops)
		assert.NilError(b, err)
		assert.NilError(b, br.Store.Flusher.RunIfDue())
	}
	assert.NilError(b, br.Store.Checkpointer.Run(false, true))
	return br, now
}

func BenchmarkTimerDrain(b *testing.B) {
	b.Run("in the order of the calls", func(b *testing.B) { benchDrain(b, 1) })
	// The worst case for reading the bodies.
	b.Run("in random order", func(b *testing.B) { benchDrain(b, state.Second) })
}

func benchDrain(b *testing.B, spread int64) {
	const n = 100_000
	for range b.N {
		b.StopTimer()
		br, now := timerBench(b, n, func(r *rand.Rand) int64 { return state.Minute + r.Int64N(spread) })
		*now += state.Hour
		b.StartTimer()
		assert.NilError(b, br.Timers.Fire())
		b.StopTimer()
		assert.Equal(b, br.Timers.Stats().Fired, uint64(n))
		assert.NilError(b, br.Close(b.Context()))
	}
	b.ReportMetric(float64(n*b.N)/b.Elapsed().Seconds(), "timers/s")
}

func BenchmarkTimerMemory(b *testing.B) {
	const n = 1_000_000
	for range b.N {
		before := heapInUse()
		br, _ := timerBench(b, n, func(r *rand.Rand) int64 { return state.Hour + r.Int64N(state.Day) })
		b.ReportMetric(float64(heapInUse()-before)/n, "heap-B/timer")
		assert.NilError(b, br.Close(b.Context()))
	}
}
