package broker

import (
	"os"
	"path/filepath"
	"testing"

	"queend/internal/engine"
	"queend/internal/platform"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestATurnSettlesFalsePositivesButLeavesStoredDuplicatesToOthers(t *testing.T) {
	// Without filters, every new id is a false positive.
	r := newRig(t, func(c *engine.Config) { c.DedupCacheBytes = 1 })
	probe, err := os.Create(filepath.Join(t.TempDir(), "probe"))
	r.must(err)
	_, err = probe.WriteString("x")
	r.must(err)
	supported := platform.ReadCached(probe, make([]byte, 1), 0)
	r.must(probe.Close())
	if !supported {
		t.Skip("this file system cannot be read without waiting")
	}
	for _, prefix := range []string{"a", "b", "c"} {
		r.push(series(prefix, 50)...)
		r.flushed()
	}
	r.must(r.b.Store.IDIndex.RunIfDue())
	push := func(want error, ids ...string) {
		t.Helper()
		var items []produce.PushItem
		for _, id := range ids {
			items = append(items, produce.PushItem{Queue: "q", Partition: "p", TxnID: []byte(id), Payload: []byte("1")})
		}
		r.inBatch(func(batch *CommitBatch) {
			if _, err := batch.PushInto(nil, state.DefaultTenant, nil, items); err != want {
				t.Errorf("%d ids from %s on: %v, want %v", len(ids), ids[0], err, want)
			}
		})
	}
	push(nil, series("new", 10)...)
	push(engine.ErrMustWait, "another", series("a", 50)[7])
	push(engine.ErrMustWait, series("too many reads", 200)...)
	if end := r.part("p").End; end != 160 {
		t.Errorf("%d messages are stored, want 160", end)
	}
}
