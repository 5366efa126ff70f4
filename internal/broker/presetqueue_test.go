package broker

import (
	"testing"

	"github.com/klauspost/compress/zstd"
	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

func (r *rig) wantNoQueues(names ...string) {
	r.Helper()
	for _, name := range names {
		assert.Assert(r.T, r.b.Engine.State.Queue(state.DefaultTenant, name) == nil, "%s was created", name)
	}
}

func TestP10_AnInvalidItemWithThePresetCreatesNoQueue(t *testing.T) {
	push := func(r *rig, items []produce.PushItem) error {
		_, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil, items)
		return err
	}
	requests := map[string]func(*rig, []produce.PushItem) error{
		"push": push,
		"large push": func(r *rig, items []produce.PushItem) error {
			for len(items) <= produce.PartItems {
				items = append(items, items[0])
			}
			return push(r, items)
		},
		"transaction": func(r *rig, items []produce.PushItem) error {
			ops := []consume.TxnOp{{Push: &items[0]}, {Push: &items[1]}}
			_, err := r.b.Consumer.Transaction(r.Context(), state.DefaultTenant, nil, ops, nil, consume.Riders{})
			return err
		},
		"children": func(r *rig, items []produce.PushItem) error {
			return r.take("q").tryRecord(childrenOf(items...))
		},
	}
	for cause, spoil := range map[string]func(*produce.PushItem){
		"a delay may be": func(it *produce.PushItem) { it.Delay = &produce.Delay{Micros: 100 * 365 * state.Day} },
		"ttlSeconds":     func(it *produce.PushItem) { it.Options.TTLSeconds = -1 },
		"replace":        func(it *produce.PushItem) { it.Queue, it.TxnID, it.Replace = "two.fifo", []byte("x"), true },
	} {
		for name, send := range requests {
			t.Run(name+"/"+cause, func(t *testing.T) {
				r := newStepRig(t)
				items := []produce.PushItem{kid("one"), kid("two")}
				items[0].Jobs, items[1].Jobs = true, true
				spoil(&items[1])
				assert.ErrorContains(t, send(r, items), cause)
				r.wantNoQueues("one", "two", "two.fifo")
			})
		}
	}
}

func TestP10_ChildrenForAnOrderedQueueCreateNoQueue(t *testing.T) {
	r := newStepRig(t)
	assert.ErrorContains(t, r.take("q").tryRecord(childrenOf(kid("one"), kid("two.fifo"))), `"two.fifo" is not`)
	r.wantNoQueues("one", "two.fifo")
}

func TestP10_AnInvalidTimerWithThePresetCreatesNoQueue(t *testing.T) {
	for cause, spoil := range map[string]func(*timer.Op){
		"cron":       func(op *timer.Op) { op.Cron = "0 0 31 2 *" },
		"not zstd":   func(op *timer.Op) { op.Zstd = true },
		"ttlSeconds": func(op *timer.Op) { op.Options.TTLSeconds = -1 },
	} {
		t.Run(cause, func(t *testing.T) {
			r := newRig(t)
			one := timer.Op{Queue: "one", Key: "k", TxnID: []byte("a"), Payload: []byte("1"), Jobs: true}
			two := one
			two.Queue = "two"
			spoil(&two)
			_, err := r.b.Timers.Apply(r.Context(), state.DefaultTenant, nil, []timer.Op{one, two})
			assert.ErrorContains(t, err, cause)
			r.wantNoQueues("one", "two")
		})
	}
}

func TestP10_ACompressedTimerCreatesTheQueueForAPushOfItsTransaction(t *testing.T) {
	r, item := newRig(t), version("1", "replace")
	payload := zstd.EncodeTo(nil, []byte("2"))
	op := timer.Op{Queue: "q", Key: "k", TxnID: []byte("b"), Payload: payload, Zstd: true, Jobs: true}
	ops, riders := []consume.TxnOp{{Push: &item}}, Riders{Timers: []timer.Op{op}}
	out, _, err := r.b.TransactionWith(r.Context(), state.DefaultTenant, nil, ops, nil, riders)
	r.must(err)
	assert.Assert(t, out.Success, out.Error)
}
