package store

import (
	"fmt"
	"sync/atomic"
	"testing"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
	"queend/segment"
)

// storeRig is a store without the layers above it, on a clock that the test moves.
type storeRig struct {
	*testing.T
	*Store
	time atomic.Int64
}

func newStoreRig(t *testing.T, change ...func(*engine.Config)) *storeRig {
	r := &storeRig{T: t}
	r.time.Store(1_700_000_000 * state.Second)
	cfg := engine.Config{Dir: t.TempDir(), Now: r.time.Load, Manual: true, Sync: log.SyncNever}
	for _, f := range change {
		f(&cfg)
	}
	r.open(cfg)
	t.Cleanup(r.crash)
	return r
}

func (r *storeRig) open(cfg engine.Config) {
	r.Helper()
	e, err := engine.New(cfg)
	r.must(err)
	dir, err := datadir.Open(cfg.Dir)
	r.must(err)
	r.Store = New(e, dir)
	r.must(r.Recover(func() error { return nil }))
	r.Restore()
}

// crash ends the store without a checkpoint.
func (r *storeRig) crash() {
	r.must(r.engine.CloseLog())
	r.Close()
}

func (r *storeRig) restart() {
	r.Helper()
	r.must(r.Checkpointer.Run(false, true))
	r.crash()
	r.open(r.engine.Config)
}

func (r *storeRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// push stores a message with size bytes of payload for each id, in the only partition of
// a queue, which it creates if necessary.
func (r *storeRig) push(queue string, size int, ids ...string) (p *state.Partition) {
	r.engine.Locked(func() {
		if r.state.Queue(state.DefaultTenant, queue) == nil {
			rec := r.engine.Begin()
			q := r.engine.AddQueue(rec, state.DefaultTenant, queue)
			rec.Add(q)
			rec.Add(&state.PartitionNew{ID: r.state.ReservePartition(rec), Queue: q.ID, UUID: r.engine.MintID(rec.Timestamp), Name: "p"})
			r.engine.Commit(rec)
		}
		p = r.state.Partition(r.state.Queue(state.DefaultTenant, queue), "p")
		rec := r.engine.Begin()
		state.AppendPushed(&rec.Encoder, p.ID, p.End, len(ids))
		for _, id := range ids {
			codec.AppendMessage(&rec.Encoder, &segment.Message{ID: r.engine.MintID(rec.Timestamp), TxnID: []byte(id), Payload: make([]byte, size)})
		}
		r.engine.Commit(rec)
		r.Flusher.TailGrew(p)
	})
	return p
}

func (r *storeRig) mustFlush() {
	r.Helper()
	_, err := r.Flusher.Flush()
	r.must(err)
}

// offsetOf looks up an id that the partition must have.
func (r *storeRig) offsetOf(p *state.Partition, id string) (off queend.Offset) {
	r.Helper()
	var m Match
	r.must(r.PlanWithLookup(func(lookup *IDLookup) (ready bool) {
		m, ready = lookup.Find(p, []byte(id), 0, 0, p.End-1)
		return ready
	}))
	if !m.Found {
		r.Fatalf("%s is not found", id)
	}
	return m.Offset
}

func (r *storeRig) setDiskFull(full bool) {
	used := map[bool]uint64{false: 1, true: 99}[full]
	r.engine.Config.StatDisk = func(string) (uint64, uint64, error) { return used << 30, 100 << 30, nil }
	r.engine.Disk.Check()
}

func numberedIDs(prefix string, n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprint(prefix, i)
	}
	return ids
}
