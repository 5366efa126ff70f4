package broker

import (
	"fmt"
	"sync/atomic"
	"testing"

	"queend"
	"queend/log"
	"queend/segment"
)

// storeRig is a store without the layers above it, on a clock that the test moves.
type storeRig struct {
	*testing.T
	*storage
	time atomic.Int64
}

func newStoreRig(t *testing.T, change ...func(*Config)) *storeRig {
	r := &storeRig{T: t}
	r.time.Store(1_700_000_000 * Second)
	cfg := Config{Dir: t.TempDir(), Now: r.time.Load, Manual: true, Sync: log.SyncNever}
	for _, f := range change {
		f(&cfg)
	}
	r.open(cfg)
	t.Cleanup(r.crash)
	return r
}

func (r *storeRig) open(cfg Config) {
	r.Helper()
	e, err := newEngine(cfg)
	r.must(err)
	dir, err := openDataDir(cfg.Dir)
	r.must(err)
	r.storage = newStorage(e, dir, nil)
	r.must(r.recoverState(func() error { return nil }))
	r.deriveStorage()
}

// crash ends the store without a checkpoint.
func (r *storeRig) crash() {
	r.must(r.closeLog())
	r.closeStorage()
}

func (r *storeRig) restart() {
	r.Helper()
	r.must(r.checkpointNow(false, true))
	r.crash()
	r.open(r.cfg)
}

func (r *storeRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// push stores a message with size bytes of payload for each id, in the only partition of
// a queue, which it creates if necessary.
func (r *storeRig) push(queue string, size int, ids ...string) (p *partition) {
	r.locked(func() {
		if r.state.queue(DefaultTenant, queue) == nil {
			rec := r.begin()
			q := r.addQueue(rec, DefaultTenant, queue)
			rec.add(q)
			rec.add(&partitionNew{id: r.state.reservePartition(rec), queue: q.id, uuid: r.newID(rec.timestamp), name: "p"})
			r.commit(rec)
		}
		p = r.state.partition(r.state.queue(DefaultTenant, queue), "p")
		rec := r.begin()
		appendPushed(&rec.encoder, p.id, p.end, len(ids))
		for _, id := range ids {
			appendMessage(&rec.encoder, &segment.Message{ID: r.newID(rec.timestamp), TxnID: []byte(id), Payload: make([]byte, size)})
		}
		r.commit(rec)
		r.tailGrew(p)
	})
	return p
}

func (r *storeRig) mustFlush() {
	r.Helper()
	_, err := r.flush()
	r.must(err)
}

// offsetOf looks up an id that the partition must have.
func (r *storeRig) offsetOf(p *partition, id string) (off queend.Offset) {
	r.Helper()
	var m match
	r.must(r.planWithLookup(func(lookup *idLookup) (ready bool) {
		m, ready = lookup.find(p, []byte(id), 0, 0, p.end-1)
		return ready
	}))
	if !m.found {
		r.Fatalf("%s is not found", id)
	}
	return m.offset
}

func (r *storeRig) setDiskFull(full bool) {
	used := map[bool]uint64{false: 1, true: 99}[full]
	r.cfg.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil }
	r.checkDisk()
}

func numberedIDs(prefix string, n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprint(prefix, i)
	}
	return ids
}
