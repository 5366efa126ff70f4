package fuzz

import (
	"fmt"
	"maps"
	"slices"

	"queend"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/stream"
)

const streamSource = "jobs"

// mStream is the only query of a sequence, with its state by source partition.
type mStream struct {
	id    queend.ID
	hash  string
	state map[queend.ID]map[string]string
	since uint64 // how often a broker had been opened when the query was first registered

	ackQueue, ackGroup string // of its last ack
	hasAcked           bool   // since its last registration
}

// registerOp registers the query. Another hash discards its state.
type registerOp struct{ Hash string }

func (o registerOp) run(h *harness) error {
	req := stream.Registration{Name: "query", Source: streamSource, ConfigHash: o.Hash, Reset: true}
	got, err := h.b.Streams.Register(h.ctx, state.DefaultTenant, req)
	if err != nil {
		return fmt.Errorf("register: %w", err)
	}
	old := h.m.stream
	if got.Fresh != (old == nil) || old != nil && (got.ID != old.id || got.Reset != (old.hash != o.Hash)) {
		return fmt.Errorf("register: %+v, after %+v", got, old)
	}
	if got.Fresh {
		h.m.stream = &mStream{id: got.ID, since: h.opened}
	}
	if got.Fresh || got.Reset {
		h.m.stream.hash, h.m.stream.state = o.Hash, map[queend.ID]map[string]string{}
	}
	h.m.stream.hasAcked = false
	return nil
}

// movesTimes reports whether a pop gets the times of a runner (ST46).
func (m *model) movesTimes(c *popCall, g *mGroup) bool {
	isCandidate := m.stream != nil && g.q.name == streamSource && g.name != state.QueueMode
	switch {
	case c.AutoAck:
		return false
	case g.hasCycled:
		return true
	case !isCandidate:
		return false
	}
	return !m.stream.hasAcked || !g.hasAcked
}

// forgetRunners drops what only the memory of a broker holds.
func (m *model) forgetRunners() {
	for _, q := range m.queues {
		for _, g := range q.groups {
			g.hasAcked = false
			g.hasCycled = m.stream != nil && q.name == m.stream.ackQueue && g.name == m.stream.ackGroup
		}
	}
}

// allowEndAtStep lets a runner's batch end early if it lies so close to a clock step that its times may not fit (ST46).
func (h *harness) allowEndAtStep(c *popCall, claims []claim) {
	clock := h.b.Clock()
	for i := range claims {
		cl := &claims[i]
		if !h.m.movesTimes(c, cl.g) || len(cl.msgs) >= cl.due {
			continue
		}
		next, reach := cl.p.msgs[cl.offs[len(cl.msgs)]].time, int64(len(cl.offs))*2*millisecond
		if clock.CreatedAt(cl.p.uuid, next+reach)-clock.CreatedAt(cl.p.uuid, next-reach) != 2*reach {
			cl.due = len(cl.msgs)
		}
	}
}

// withStoredTimes checks the times of a runner's batch, and returns the batch with those that were stored. Each
// message may have moved as far as the whole batch needs, and must sort after the one before it (ST46).
func (cl claim) withStoredTimes(clock broker.Clock) ([]consume.Delivered, error) {
	msgs := slices.Clone(cl.msgs)
	limit := int64(len(msgs)) * 2 * millisecond
	var before int64
	for i := range msgs {
		stored := cl.p.msgs[cl.offs[i]]
		shown := clock.CreatedAt(cl.p.uuid, msgs[i].Time)
		hasMovedFar := max(shown-stored.createdAt, stored.createdAt-shown) > limit
		idFalls := i > 0 && msgs[i].ID.String() < msgs[i-1].ID.String()
		txnFalls := i > 0 && string(msgs[i].TxnID) < string(msgs[i-1].TxnID)
		swapsInGo := txnFalls && shown == before
		swapsInJavaScript := idFalls && shown/millisecond == before/millisecond
		if hasMovedFar || shown < before || swapsInGo || swapsInJavaScript {
			return nil, fmt.Errorf("a runner gets offset %d at %d after %d, and it was stored at %d",
				cl.offs[i], shown, before, stored.createdAt)
		}
		before, msgs[i].Time = shown, stored.time
	}
	return msgs, nil
}

// stateItem writes a row of the query's state, or without a value deletes it.
type stateItem struct{ Key, Value string }

// cycleOp is a cycle on the partition and group of Source. Unless its Kind is "", the cycle acks the
// last message of the batch under that lease.
type cycleOp struct {
	Source leaseRef
	State  []stateItem
	Pushes []pushItem
}

func (o cycleOp) run(h *harness) error {
	m, p := h.m, h.m.find(o.Source.Queue, o.Source.Part)
	if m.stream == nil || p == nil || p.q.groups[o.Source.Group] == nil {
		return nil
	}
	l := groupPartition{p.q.groups[o.Source.Group], p}
	c, ok := o.request(h, l)
	if !ok {
		return nil
	}
	got, err := h.b.Streams.Cycle(h.ctx, state.DefaultTenant, nil, c)
	if m.refusesOptions(o.Pushes, nil) {
		return wantNoCommit(got.Status == consume.CycleCommitted, err)
	}
	want, state := o.decide(m, l, c.Ack)
	if got.Status == consume.CycleSkipped && o.deletesRow(m.stream.state[p.uuid]) && c.Ack == nil && h.opened > m.stream.since {
		return nil // an earlier broker may have served a stale read; see op_window_test.go
	}
	if want == consume.CycleCommitted && m.rejects(o.Pushes, true) {
		return wantRefusal("cycle", err, engine.CodeQueueFull)
	}
	if err != nil || got.Status != want {
		return fmt.Errorf("cycle: %+v, want status %d (error: %w)", got, want, err)
	}
	if want != consume.CycleCommitted {
		return nil
	}
	if m.stream.state[p.uuid] = state; c.Ack != nil {
		r := l.g.cursor(p).clone()
		r.committed, r.notBefore, r.retry = r.batchEnd, 0, 0
		r.endLease()
		r.forgetSpan()
		l.complete(&settled{cursor: r}, m.clock())
		l.g.set(p, r, m.clock())
		l.g.hasCycled = true
		m.stream.ackQueue, m.stream.ackGroup, m.stream.hasAcked = p.q.name, l.g.name, true
	}
	for i, pushed := range m.push(o.Pushes, nil) {
		if err := pushed.matches(m, &got.Pushes[i].PushResult, o.Pushes[i].Queue); err != nil {
			return fmt.Errorf("cycle: push %d: %w", i, err)
		}
	}
	return nil
}

func (o cycleOp) deletesRow(state map[string]string) bool {
	return slices.ContainsFunc(o.State, func(it stateItem) bool { return it.Value == "" && state[it.Key] != "" })
}

// request builds the cycle. ok is false if its ack would not name exactly one retained message.
func (o cycleOp) request(h *harness, l groupPartition) (c *stream.Cycle, ok bool) {
	c = &stream.Cycle{Address: stream.Address{Query: h.m.stream.id.String(), Partition: l.p.uuid.String()}, Group: l.g.name}
	for _, it := range o.State {
		op := stream.Op{Key: it.Key}
		if it.Value != "" {
			op.Value = []byte(it.Value)
		}
		c.Ops = append(c.Ops, op)
	}
	for _, it := range o.Pushes {
		c.Pushes = append(c.Pushes, it.request())
	}
	if o.Source.Kind == "" {
		return c, true
	}
	r := l.g.cursor(l.p)
	if r.lease.IsZero() || r.batchEnd < max(l.p.start, r.committed+1) {
		return nil, false
	}
	txn := l.p.msgs[r.batchEnd].txn
	c.Ack = &consume.CycleAck{TxnID: []byte(txn), Lease: h.lease(o.Source)}
	return c, !slices.ContainsFunc(l.p.msgs[:r.batchEnd], func(msg *mMsg) bool { return msg.txn == txn })
}

// decide returns the status of the cycle, and the state that it leaves if it commits (ST36, ST57).
func (o cycleOp) decide(m *model, l groupPartition, ack *consume.CycleAck) (consume.CycleStatus, map[string]string) {
	state, deletesMissing := map[string]string{}, false
	maps.Copy(state, m.stream.state[l.p.uuid])
	for _, it := range o.State {
		deletesMissing = deletesMissing || it.Value == "" && state[it.Key] == ""
		if state[it.Key] = it.Value; it.Value == "" {
			delete(state, it.Key)
		}
	}
	r := l.g.cursor(l.p)
	switch leased := r.live(m.clock()); {
	case ack != nil && (!leased || ack.Lease != r.lease.String()):
		return consume.CycleRefused, nil
	case ack == nil && len(o.Pushes) > 0 && (leased || deletesMissing):
		return consume.CycleSkipped, nil
	}
	return consume.CycleCommitted, state
}

// verifyStream compares the state of the query on a partition.
func (h *harness) verifyStream(p *mPart) error {
	if h.m.stream == nil {
		return nil
	}
	at := stream.Address{Query: h.m.stream.id.String(), Partition: p.uuid.String()}
	snapshot, err := h.b.Streams.Read(h.ctx, state.DefaultTenant, stream.Read{Address: at})
	if err != nil {
		return err
	}
	got, want := map[string]string{}, h.m.stream.state[p.uuid]
	err = snapshot.Each(h.ctx, func(row stream.Row) error {
		got[row.Key] = row.Value
		return nil
	})
	if err == nil && !maps.Equal(got, want) {
		err = fmt.Errorf("partition %q: stream state %v, want %v", p.name, got, want)
	}
	return err
}
