package retention

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
)

// newService returns a service with one partition. A millisecond passes whenever it reads the time.
func newService(t *testing.T) (svc *Service, p *state.Partition) {
	var now atomic.Int64
	now.Store(1_700_000_000 * state.Second)
	e, err := engine.New(engine.Config{
		Dir: t.TempDir(), Now: func() int64 { return now.Add(state.Millisecond) }, Sync: log.SyncNever, RetentionMS: 60_000,
	})
	assert.NilError(t, err)
	dir, err := datadir.Open(e.Config.Dir)
	assert.NilError(t, err)
	st := store.New(e, dir)
	svc = New(e, st, NewLossCounter(e))
	assert.NilError(t, st.Recover(func() error { return nil }))
	e.Wheel.Start()
	t.Cleanup(func() {
		assert.Check(t, e.CloseLog())
		st.Close()
	})
	e.Locked(func() {
		rec := e.Begin()
		q := e.AddQueue(rec, state.DefaultTenant, "q")
		rec.Add(q)
		rec.Add(&state.PartitionNew{ID: e.State.ReservePartition(rec), Queue: q.ID, UUID: e.MintID(rec.Timestamp), Name: "p"})
		e.Commit(rec)
		p = e.State.Partition(e.State.Queue(state.DefaultTenant, "q"), "p")
	})
	return svc, p
}

func TestARoundRestsOnlyAfterAFullStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, p := newService(t)
		for _, n := range []int{retainStep - 1, retainStep} {
			for i := range queend.PartitionID(n) {
				svc.Due = append(svc.Due, p.ID+i)
			}
			svc.engine.Budget.NoteWait(engine.LongWait)
			began := time.Now() // in the bubble, it advances only during a sleep
			svc.Run()
			assert.Check(t, time.Since(began) > 0 == (n == retainStep), "%d partitions", n)
		}
	})
}
