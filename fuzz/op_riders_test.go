package fuzz

import (
	"cmp"
	"fmt"
	"slices"

	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// riders are what a transaction does besides its pushes and acks.
type riders struct {
	KV        []kvItem
	Timers    []timerItem
	Positions []consume.Position
}

func (r *riders) empty() bool { return len(r.KV)+len(r.Timers)+len(r.Positions) == 0 }

// mRiders are the riders of one transaction, with the plan of its key-value operations.
type mRiders struct {
	riders
	request broker.Riders
	parts   int      // how many partitions there were before the transaction
	kv      *mKVCall // nil until refusal has planned it
}

func (m *model) newRiders(r riders) *mRiders {
	return &mRiders{riders: r, parts: m.parts, request: broker.Riders{KV: m.kvRequests(r.KV), Timers: timerRequests(r.Timers), Positions: r.Positions}}
}

// refusal returns why the riders roll their transaction back, or "".
func (r *mRiders) refusal(m *model, pushed []pushItem, now int64) string {
	for _, pos := range r.Positions {
		if m.queues[pos.Queue] == nil && !slices.ContainsFunc(pushed, func(it pushItem) bool { return it.Queue == pos.Queue && it.Delay == 0 }) {
			return "queue_not_found"
		}
	}
	if r.kv = m.planKV(r.request.KV, now); r.kv.lost >= 0 {
		return "kv_precondition"
	}
	return ""
}

// commit applies the riders of a transaction that has succeeded, and compares their results.
func (r *mRiders) commit(h *harness, producer *string, got *broker.RiderResults) error {
	for _, pos := range r.Positions {
		h.m.setPosition(pos, r.parts)
	}
	return cmp.Or(h.m.settleKV(r.kv, got.KV), h.m.settleTimers(r.Timers, producer, got.Timers))
}

// setPosition sets or forgets a cursor (X12 to X16).
func (m *model) setPosition(pos consume.Position, partsBefore int) {
	q := m.queues[pos.Queue]
	if pos.Forget {
		if p, g := m.find(pos.Queue, pos.Partition), q.groups[pos.Group]; p != nil && g != nil {
			groupPartition{g, p}.move(0)
			groupPartition{g, p}.followDelivery(&mCursor{}, m.clock())
			delete(p.cursors, g)
			delete(p.metadata, g)
			delete(g.unsure, p)
		}
		return
	}
	now := m.clock()
	p := m.part(q, orText(pos.Partition, state.DefaultPartition), now)
	isNew := q.groups[pos.Group] == nil
	g := m.register(pos.Queue, pos.Group, subscription{Mode: pos.Mode}, false)
	if isNew {
		g.seedMax = partsBefore
	}
	r := &mCursor{committed: int(pos.Offset) - 1}
	if old := p.cursors[g]; old != nil {
		r.lastDelivery = old.lastDelivery
	}
	if p.cursors[g] == nil { // it also passes the messages before the group's start
		p.cursors[g] = &mCursor{committed: -1}
	}
	groupPartition{g, p}.move(int(pos.Offset))
	g.set(p, r, now)
	p.metadata[g] = pos.Metadata
	delete(g.unsure, p)
}

// verifyPositions compares the metadata of a group's cursors. verifyDepth covers their offsets.
func (h *harness) verifyPositions(g *mGroup) error {
	entries := make([]inspect.StoredPosition, len(g.q.order))
	for i, p := range g.q.order {
		entries[i] = inspect.StoredPosition{Queue: g.q.name, Partition: p.name}
	}
	if err := h.b.Query.ReadPositions(h.ctx, state.DefaultTenant, g.name, entries); err != nil {
		return err
	}
	for i, p := range g.q.order {
		got, r := entries[i], g.cursor(p)
		if got.Metadata != p.metadata[g] || r.committed >= p.end() && int(got.Offset) != r.committed+1 {
			return fmt.Errorf("position %+v, want offset %d and metadata %q", got, r.committed+1, p.metadata[g])
		}
	}
	return nil
}
