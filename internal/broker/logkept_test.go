package broker

import (
	"context"
	"fmt"
	"testing"

	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

func TestALargeStateIsWrittenWholeSeldomUnlessTheDiskIsFull(t *testing.T) {
	for _, full := range []bool{false, true} {
		c := newClock()
		cfg := testConfig(t.TempDir(), c)
		cfg.CheckpointBytes = 16 << 10
		b := openTest(t, cfg)
		items := make([]produce.PushItem, 2000)
		for i := range items {
			items[i] = produce.PushItem{Queue: "idle", Partition: fmt.Sprint(i), Payload: []byte("1")}
		}
		if _, err := b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items); err != nil {
			t.Fatal(err)
		}
		l := newTestPartition(t, b, c, state.DefaultOptions())
		// grow adds bytes to the log, and returns the newest base and the size of the log after that.
		grow := func(bytes int64) (serial uint64, base, log int64) {
			l.push(int(bytes), fmt.Sprint(len(l.all)))
			if err := b.Engine.Await(context.Background(), b.Engine.Log.Last()); err != nil {
				t.Fatal(err)
			}
			if err := b.Store.Checkpointer.RunIfDue(); err != nil {
				t.Fatal(err)
			}
			chains := b.Store.Checkpointer.Chains()
			newest := chains[len(chains)-1].Files[0]
			return newest.Serial, newest.Size, b.Engine.Log.Stats().DiskBytes
		}
		l.flush()
		first, base, _ := grow(1)
		if serial, _, _ := grow(store.LogPerBase / 2 * base); serial != first {
			t.Fatal("a base is written for half of the log that is worth one")
		}
		setDiskFull(b.Engine, full)
		more := base
		if full {
			more = 1
		}
		serial, _, log := grow(more)
		for i := 0; !full && serial == first && i < store.LogPerBase/2; i++ {
			serial, _, log = grow(more)
		}
		if log > 4*base {
			t.Errorf("disk full %v: %d bytes of log are kept beside a base of %d", full, log, base)
		}
	}
}
