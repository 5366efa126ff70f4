package fuzz

import (
	"errors"
	"fmt"
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// addOptions gives an item a priority, a lifetime, both or neither. Now and then one is out of range.
func (g *gen) addOptions(it *pushItem) {
	it.Priority, it.TTL = pick(g.Rand, int32(0), 0, 0, 0, 1, 2, 5, 9), pick(g.Rand, int32(0), 0, 0, 0, 1, 1, 3, 10, 60, maxTTL)
	switch g.IntN(120) {
	case 0, 1:
		it.Priority = pick(g.Rand, int32(-1), 10, 257)
	case 2:
		it.TTL = pick(g.Rand, int32(-1), maxTTL+1)
	}
}

func (g *gen) optionSettings() []state.Setting {
	return []state.Setting{{Name: "priorities", Bool: !g.oneIn(5)}, {Name: "onExpiry", Text: pick(g.Rand, "drop", "deadLetter")}}
}

// outlive makes the next step of a history that chance alone seldom brings about, or nil: a message fails and
// expires, and the one after it becomes a dead letter, which shows its retry count.
func (g *gen) outlive() op {
	now := g.h.m.clock()
	for _, l := range g.groupPartitions(func(r *mCursor) bool { return r.attempts > 0 }) {
		r, queue, part := l.g.cursor(l.p), l.p.q.name, l.p.name
		first := l.next(r)
		ack := func(signal consume.Signal, delay int64) op {
			lease := leaseRef{"row", queue, part, l.g.name}
			return ackOp{l.g.name, []ackItem{{queue, part, first, lease, signal, "boom", delay, false}}}
		}
		switch {
		case first >= l.p.end():
		case r.live(now) && first > 0 && l.p.msgs[first-1].expiry() <= now:
			return ack(consume.DLQ, 0)
		case l.p.msgs[first].expiry() > now+minute:
		case r.live(now):
			return ack(consume.Failed, pick(g.Rand, int64(0), 90_000))
		case l.p.msgs[first].expiry() > now:
			return advanceOp{1000 * int64(l.p.msgs[first].options.TTLSeconds)}
		default:
			c := popCall{Queue: queue, Group: l.g.name, Pinned: true, Part: part}
			c.Sub, c.Conflation = usual(c.Group)
			return popOp{c}
		}
	}
	return nil
}

// options makes a command that changes the options for options, or spools messages.
func (g *gen) options() op {
	change := configureOp{Queue: pick(g.Rand, g.queues...), Merge: true, Set: g.optionSettings()}
	if g.oneIn(2) {
		return change
	}
	return spoolOp{g.push().(pushOp), change}
}

// spoolOp pushes during push maintenance (R120), and configures a queue before the spool is drained.
type spoolOp struct {
	Push   pushOp
	Change configureOp
}

func (o spoolOp) run(h *harness) error {
	limited := func(it pushItem) bool { q := h.m.queues[it.Queue]; return q != nil && q.opts.MaxMessages > 0 }
	if len(h.parked) > 0 || slices.ContainsFunc(o.Push.Items, limited) {
		return nil // the model has no state between its steps, and no rule for a drain into a full queue
	}
	if _, err := h.b.Admin.SetMaintenance(h.ctx, true); err != nil {
		return err
	}
	got, err := h.b.Producer.Push(h.ctx, nil, state.DefaultTenant, o.Push.Producer, o.Push.requests())
	var spooled []pushItem
	if h.m.refusesOptions(o.Push.Items, nil) {
		err = wantRefusal("spool", err, engine.CodeBadRequest)
	} else {
		for _, it := range o.Push.Items {
			spooled = append(spooled, h.m.accept(it))
		}
	}
	if err := errors.Join(err, o.Change.run(h)); err != nil {
		return err
	}
	_, err = h.b.Admin.SetMaintenance(h.ctx, false)
	for i, pushed := range h.m.push(spooled, o.Push.Producer) {
		if got[i].Status != produce.PushBuffered {
			return fmt.Errorf("spool item %d: %+v", i, got[i])
		}
		if pushed.status == produce.PushQueued {
			pushed.msg.settleID(got[i].ID)
		}
	}
	return errors.Join(err, h.b.Producer.DrainSpool())
}

// verifyExpired compares the number of expired messages that a group has passed.
func (h *harness) verifyExpired(g *mGroup) error {
	var got uint64
	for _, e := range h.b.Inspect.Expiries() {
		if e.Queue == g.q.name && e.Group == g.name {
			got = e.Messages
		}
	}
	if got != g.expired {
		return fmt.Errorf("%d messages have expired, want %d", got, g.expired)
	}
	return nil
}

// wantNoCommit checks the outcome of a request with bad options, which may fail for another reason first.
func wantNoCommit(committed bool, err error) error {
	if code := codeOfRefusal(err); code == engine.CodeInternal || code == "" && committed {
		return fmt.Errorf("a request with bad terms was not refused (error: %w)", err)
	}
	return nil
}
