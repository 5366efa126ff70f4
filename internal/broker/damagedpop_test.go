package broker

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/store"
)

// brokenPartition flushes two partitions and damages the run of the first one.
func brokenPartition(t *testing.T) *rig {
	r := newRig(t)
	r.pushTo("q", "bad", "a", "b")
	r.flushed()
	r.pushTo("q", "good", "c")
	r.flushed()
	path := byName(t, filepath.Join(r.cfg.Dir, "segments"))[0]
	r.close()
	flip(t, path, 100)
	r.open()
	return r
}

func TestADamagedPartitionDoesNotKeepPopsFromTheOthers(t *testing.T) {
	r := brokenPartition(t)
	res, err := r.b.Consumer.Pop(context.Background(),
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Partitions: 10})
	if err != nil || len(res.Messages) != 1 || res.Messages[0].Partition != "good" {
		t.Fatalf("%+v, %v", res, err)
	}
	if damaged := r.b.Telemetry.Health().Damaged; len(damaged) != 1 || !strings.Contains(damaged[0], "segments") {
		t.Errorf("health names %q", damaged)
	}
}

func TestADamagedMessageAtItsDeliveryLimitDoesNotKeepPopsFromTheOthers(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.LeaseTime, o.MaxDeliveries = 60, 1 })
	r.pushTo("q", "bad", "a", "b")
	r.pop(1).want("a")
	r.flushed()
	path := byName(t, filepath.Join(r.cfg.Dir, "segments"))[0]
	r.close()
	flip(t, path, 100)
	r.open()
	r.pass(61 * state.Second)
	r.pushTo("q", "good", "c")
	r.pop(9).want("c")
	if damaged := r.b.Telemetry.Health().Damaged; len(damaged) != 1 {
		t.Errorf("health names %q", damaged)
	}
}

func TestAPopWithNothingButDamageFails(t *testing.T) {
	r := brokenPartition(t)
	for _, req := range []consume.PopRequest{
		{Queue: "q", Pinned: true, Partition: "bad"},
		{Queue: "q", Partitions: 1},
	} {
		req.Tenant, req.AutoAck = state.DefaultTenant, true
		for range 3 { // the intact partition may come first
			res, err := r.b.Consumer.Pop(context.Background(), req)
			if err != nil {
				if !store.IsDamage(err) {
					t.Errorf("%v", err)
				}
				break
			}
			if len(res.Messages) == 0 {
				t.Fatal("empty, although there are messages that cannot be read")
			}
		}
	}
}

func TestADamagedPartitionIsRetriedLater(t *testing.T) {
	r := brokenPartition(t)
	pop := func() error {
		_, err := r.b.Consumer.Pop(context.Background(), consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Partitions: 10, AutoAck: true})
		return err
	}
	if err := pop(); err != nil {
		t.Fatal(err)
	}
	r.pass(consume.DamagePause)
	if err := pop(); !store.IsDamage(err) {
		t.Errorf("after the pause: %v", err)
	}
}
