package fuzz

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"queend"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/stream"
)

// The commands in this file are the requests of two stream runners that count messages in one window,
// in any order (ST57). The model does not predict which flushes yield. It requires that none commits
// a count other than the row's, and that a runner which is left alone closes the window. The runners
// have a tenant of their own, so that the rest of the model need not know their queues.

var windowTenant = queend.ID{15: 0x57}

const windowKey = "tumb:1\x1f0\x1fk"

// mWindow is the window, and what the runners know of it.
type mWindow struct {
	at       stream.Address
	count    int // the acknowledged messages that no result has counted
	runners  [2]mRunner
	repeated int64 // when a flush was last repeated; ST57 covers one lost response at a time
}

// mRunner is a runner in the middle of an idle flush.
type mRunner struct {
	count int   // what it has read; 0 if it has nothing to send
	time  int64 // when it read that
	sent  bool  // a repeat is all that can follow
}

// windowBatchOp is a round of the main loop, which adds Size messages to the window.
type windowBatchOp struct{ Size int }

func (o windowBatchOp) run(h *harness) error {
	w := &h.m.window
	query, err := h.b.Streams.Register(h.ctx, windowTenant, stream.Registration{Name: "counts", Source: "events", ConfigHash: "h"})
	if err != nil {
		return err
	}
	items := make([]produce.PushItem, o.Size)
	for i := range items {
		items[i] = produce.PushItem{Queue: "events", Payload: []byte("1")}
	}
	if _, err := h.b.Producer.Push(h.ctx, nil, windowTenant, nil, items); err != nil {
		return err
	}
	got, err := h.b.Consumer.Pop(h.ctx, consume.PopRequest{Tenant: windowTenant, Queue: "events", Batch: o.Size})
	if err != nil || len(got.Messages) != o.Size {
		return fmt.Errorf("the window's pop: %+v (error: %w)", got, err)
	}
	last := &got.Messages[o.Size-1]
	if partition := last.PartitionUUID.String(); partition != w.at.Partition { // the idle one has been removed
		*w = mWindow{at: stream.Address{Query: query.ID.String(), Partition: partition}}
	}
	if _, err := h.readWindow(nil); err != nil {
		return err
	}
	w.count += o.Size
	out, err := h.b.Streams.Cycle(h.ctx, windowTenant, nil, &stream.Cycle{
		Address: w.at,
		Ops:     []stream.Op{{Key: windowKey, Value: fmt.Appendf(nil, `{"acc":%d,"windowEnd":1}`, w.count)}},
		Ack:     &consume.CycleAck{TxnID: last.TxnID, Lease: got.LeaseID.String()},
	})
	if err != nil || out.Status != consume.CycleCommitted {
		return fmt.Errorf("the window's cycle: %+v (error: %w)", out, err)
	}
	return nil
}

// readWindow returns the count in the window's row, which must be the model's.
func (h *harness) readWindow(ripeAt *float64) (int, error) {
	snapshot, err := h.b.Streams.Read(h.ctx, windowTenant, stream.Read{Address: h.m.window.at, RipeAt: ripeAt})
	if err != nil {
		return 0, err
	}
	var value struct{ Acc int }
	err = snapshot.Each(h.ctx, func(row stream.Row) error { return json.Unmarshal([]byte(row.Value), &value) })
	if err == nil && value.Acc != h.m.window.count {
		err = fmt.Errorf("the window counts %d messages, want %d", value.Acc, h.m.window.count)
	}
	return value.Acc, err
}

// windowReadOp is the first request of a runner's idle flush.
type windowReadOp struct{ Runner int }

func (o windowReadOp) run(h *harness) error {
	count, err := h.readWindow(new(float64(1)))
	h.m.window.runners[o.Runner] = mRunner{count: count, time: h.m.now}
	return err
}

// windowFlushOp is the second request, or its repeat after a lost response.
type windowFlushOp struct{ Runner int }

// flushPatience is how long after its read a runner still sends a flush.
const flushPatience = 150 * second

func (o windowFlushOp) run(h *harness) error {
	w := &h.m.window
	r := &w.runners[o.Runner]
	count := r.count
	if count == 0 || h.m.now-r.time >= flushPatience {
		return nil
	}
	if r.sent {
		if h.m.now-w.repeated < flushPatience {
			return nil
		}
		r.count, w.repeated = 0, h.m.now
	}
	r.sent = true
	out, err := h.b.Streams.Cycle(h.ctx, windowTenant, nil, &stream.Cycle{
		Address: w.at, Ops: []stream.Op{{Key: windowKey}},
		Pushes: []produce.PushItem{{Queue: "totals", Payload: []byte(strconv.Itoa(count))}},
	})
	switch {
	case err != nil || out.Status == consume.CycleSkipped:
		return err
	case out.Status != consume.CycleCommitted || count != w.count:
		return fmt.Errorf("a flush of %d messages has status %d, and the window has %d", count, out.Status, w.count)
	}
	w.count = 0
	return nil
}

// windowCloseOp lets one runner tick undisturbed until the window is closed.
type windowCloseOp struct{}

func (windowCloseOp) run(h *harness) error {
	for range 40 {
		if err := errors.Join(windowReadOp{}.run(h), windowFlushOp{}.run(h)); err != nil || h.m.window.count == 0 {
			return err
		}
	}
	return errors.New("the window does not close")
}

// window makes a request of the runners.
func (g *gen) window() op {
	switch n := g.IntN(20); {
	case n < 5 || g.h.m.window.at.Query == "":
		return windowBatchOp{1 + g.IntN(2)}
	case n < 11:
		return windowReadOp{g.IntN(2)}
	case n < 18:
		return windowFlushOp{g.IntN(2)}
	case n < 19:
		return restartOp{Crash: g.oneIn(2)}
	}
	return windowCloseOp{}
}
