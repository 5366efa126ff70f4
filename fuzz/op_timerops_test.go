package fuzz

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// timerOperation makes a command of an operator. The keys of delayed messages begin with 0.
func (g *gen) timerOperation() op {
	queue, prefix := pick(g.Rand, g.queues...), pick(g.Rand, "", "", "k", "k1", "0")
	switch g.IntN(4) {
	case 0:
		return cancelTimersOp{queue, prefix, g.oneIn(3)}
	case 1:
		return searchTimersOp{queue, prefix, 1 + g.IntN(3)}
	}
	return fireNowOp{g.IntN(100)}
}

// timersOf returns the keys of the timers of a queue that have a prefix, in byte order.
func (m *model) timersOf(queue, prefix string) []mKey {
	return slices.DeleteFunc(sortedKeys(m.timers), func(k mKey) bool { return k.space != queue || !strings.HasPrefix(k.name, prefix) })
}

// cancelTimersOp cancels many timers (T30).
type cancelTimersOp struct {
	Queue, Prefix string
	DryRun        bool
}

func (o cancelTimersOp) run(h *harness) error {
	selected, all := h.m.timersOf(o.Queue, o.Prefix), h.m.timersOf(o.Queue, "")
	got, err := h.b.Timers.CancelMany(h.ctx, timer.Selection{Tenant: state.DefaultTenant, Queue: o.Queue, Prefix: o.Prefix, DryRun: o.DryRun})
	if err != nil || got.Cancelled != len(selected) || got.Remaining != len(all)-len(selected) {
		return fmt.Errorf("cancel: %+v, want %v of %v (error: %w)", got, selected, all, err)
	}
	if !o.DryRun {
		for _, k := range selected {
			delete(h.m.timers, k)
		}
	}
	return nil
}

// searchTimersOp reads all pages of a search by due time (T32).
type searchTimersOp struct {
	Queue, Prefix string
	Limit         int
}

func (o searchTimersOp) run(h *harness) error {
	if h.Steps { // such a sequence has timers of its own, which verifyTimers would count
		return nil
	}
	if err := h.verifyTimers(); err != nil { // it learns the exact due times
		return err
	}
	want := h.m.timersOf(o.Queue, o.Prefix)
	slices.SortStableFunc(want, func(a, b mKey) int { return cmp.Compare(h.m.timers[a].deliverAt, h.m.timers[b].deliverAt) })
	var got []mKey
	q := timer.Query{Tenant: state.DefaultTenant, Queue: o.Queue, Prefix: o.Prefix, ByDue: true, Limit: o.Limit}
	for more := true; more && len(got) <= len(want); {
		page, err := h.b.Timers.Search(h.ctx, q)
		if err != nil {
			return fmt.Errorf("search: %w", err)
		}
		for _, t := range page.Timers {
			got = append(got, mKey{t.Queue, t.Key})
		}
		more, q.After = page.Truncated, page.NextAfter
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("search: %v, want %v", got, want)
	}
	return nil
}

// fireNowOp fires one of the pending timers ahead of its time (T31).
type fireNowOp struct{ Which int }

func (o fireNowOp) run(h *harness) error {
	keys := sortedKeys(h.m.timers)
	if len(keys) == 0 || h.limitsAreUnsure(pushOp{}) {
		return nil
	}
	if err := h.verifyTimers(); err != nil { // it learns the message ids
		return err
	}
	k := keys[o.Which%len(keys)]
	want, refusal := h.m.fireNow(k)
	got, err := h.b.Timers.FireNow(h.ctx, state.DefaultTenant, k.space, k.name)
	if codeOfRefusal(err) != refusal || string(got.TxnID) != string(want.TxnID) || got.Duplicate != want.Duplicate || got.Next != want.Next {
		return fmt.Errorf("firing %v: %+v, want %+v or %q (error: %w)", k, got, want, refusal, err)
	}
	return nil
}

func codeOfRefusal(err error) engine.ErrorCode {
	if rejection, ok := errors.AsType[*engine.Rejection](err); ok {
		return rejection.Code
	}
	if refusal, ok := errors.AsType[*engine.Refusal](err); ok {
		return refusal.Code
	}
	if err != nil {
		return engine.CodeInternal
	}
	return ""
}

func (m *model) fireNow(k mKey) (fired timer.Fired, refusal engine.ErrorCode) {
	t := m.timers[k]
	it := t.item
	if t.recurs {
		it.Txn += "@now-" + t.id.String()
	}
	switch {
	case m.noFiring:
		return fired, engine.CodeTimersDisabled
	case m.rejects([]pushItem{it}, true):
		return fired, engine.CodeQueueFull
	}
	if t.encrypted && m.queues[k.space] == nil {
		m.wasEncrypted = append(m.wasEncrypted, k.space)
	}
	p := m.push([]pushItem{it}, t.producer)[0]
	fired.TxnID, fired.Duplicate = []byte(it.Txn), p.status != produce.PushQueued
	if !fired.Duplicate {
		p.msg.encrypted = p.msg.encrypted || t.encrypted
		p.msg.settleID(t.id)
		t.carryCancels(m.queues[k.space], p.msg)
	}
	if t.recurs {
		fired.Next, t.id = t.deliverAt, queend.ID{}
	} else {
		delete(m.timers, k)
	}
	return fired, ""
}
