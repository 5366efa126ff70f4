package membudget

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"gotest.tools/v3/assert"
)

const mib = 1 << 20

var errFull = errors.New("full")

func TestStalledLargeSharesLeaveRoomForSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16*mib, time.Second, errFull, nil)
		overdrawn := b.NewShare()
		assert.Assert(t, b.NewShare().Try(12*mib))
		assert.Assert(t, overdrawn.Try(100*mib))
		assert.ErrorIs(t, b.NewShare().Take(5*mib), errFull)
		assert.Assert(t, b.NewShare().Try(4*mib))
		assert.Assert(t, !b.NewShare().Try(mib))
		assert.Assert(t, b.NewShare().Try(freeBytes))

		time.AfterFunc(time.Second/2, overdrawn.Release)
		assert.NilError(t, b.NewShare().Take(100*mib))
	})
}

func TestGrowingSharesAllFinishWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, steps, step = 32 * mib, 10, 2 * mib
		b := New(size, time.Hour, errFull, nil)
		var requests sync.WaitGroup
		for seed := range uint64(200) {
			requests.Go(func() {
				s, random := b.NewShare(), rand.New(rand.NewPCG(seed, 0))
				defer s.Release()
				for range steps {
					assert.Check(t, s.Take(random.Int64N(step)))
					assert.Check(t, b.Held() <= size+steps*step)
					time.Sleep(time.Duration(random.IntN(1000)))
					s.Add(-random.Int64N(step / 4))
				}
			})
		}
		requests.Wait()
		assert.Equal(t, b.Held(), int64(0))
	})
}
