package fuzz

import (
	"cmp"
	"fmt"

	"queend"
	"queend/internal/state"
	"queend/internal/timer"
)

// timerItem schedules or cancels the timer Key of the message's queue.
type timerItem struct {
	Key            string
	Message        pushItem
	Seconds        int64
	Cancel, Recurs bool
}

func timerRequests(items []timerItem) (ops []timer.Op) {
	for _, it := range items {
		push := it.Message.request()
		op := timer.Op{
			Cancel: it.Cancel, Queue: push.Queue, Key: it.Key, TxnID: push.TxnID,
			Delay: it.Seconds * second, Partition: push.Partition, Payload: push.Payload, Headers: push.Headers, Options: push.Options,
		}
		if it.Recurs {
			op.Cron = "* * * * *"
		}
		ops = append(ops, op)
	}
	return ops
}

// timersOp schedules and cancels timers.
type timersOp struct {
	Items    []timerItem
	Producer *string
}

func (o timersOp) run(h *harness) error {
	got, err := h.b.Timers.Apply(h.ctx, state.DefaultTenant, o.Producer, timerRequests(o.Items))
	if h.m.refusesOptions(nil, o.Items) {
		return wantNoCommit(true, err)
	}
	if err != nil {
		return fmt.Errorf("timers: %w", err)
	}
	return h.m.settleTimers(o.Items, o.Producer, got)
}

// settleTimers applies operations, and compares their results (T1, T10, T11).
func (m *model) settleTimers(items []timerItem, producer *string, got []timer.Result) error {
	now := m.timestamp()
	for i, it := range items {
		k := mKey{it.Message.Queue, it.Key}
		old, status, txn := m.timers[k], timer.Scheduled, it.Message.Txn
		switch {
		case it.Cancel && old == nil:
			status = timer.Absent
		case it.Cancel:
			status, txn = timer.Cancelled, old.item.Txn
		case old != nil:
			status = timer.Rescheduled
		}
		if got[i].Status != status || string(got[i].TxnID) != txn {
			return fmt.Errorf("timer %d: %+v, want %s of %q", i, got[i], status, txn)
		}
		if delete(m.timers, k); it.Cancel {
			continue
		}
		t := &mTimer{item: m.accept(it.Message), producer: producer, recurs: it.Recurs, due: now + it.Seconds*second, deliverAt: got[i].DeliverAt, id: got[i].MessageID}
		if t.recurs {
			t.due = nextSlot(t.due)
		}
		if t.recurs && old != nil && old.recurs && old.due <= now && t.due == nextSlot(now) { // T26
			t.due = old.due
		}
		t.encrypted = m.rules.Encrypts && m.encrypts(k.space)
		m.timers[k] = t
	}
	return nil
}

// settleDelayed adds the timer of a delayed item, whose key is its message id (T20).
func (m *model) settleDelayed(t *mTimer, id queend.ID) {
	t.id, t.item.Txn, t.item.Delay = id, orText(t.item.Txn, id.String()), 0
	t.encrypted = m.rules.Encrypts && m.encrypts(t.item.Queue)
	m.timers[mKey{t.item.Queue, id.String()}] = t
}

// fireOp fires the timers that are due.
type fireOp struct{}

func (o fireOp) run(h *harness) error {
	if h.m.noFiring || !h.firingIsUnsure(false) {
		return h.fireWith(h.b.Timers.Fire)
	}
	return nil
}

// fireWith runs work of the broker that begins by firing timers.
func (h *harness) fireWith(work func() error) error {
	if !h.m.noFiring {
		h.m.fire()
	}
	h.m.forgetDeletions()
	return work()
}

// maintain does the broker's background work, with firing switched off if its outcome is open.
func (h *harness) maintain() error {
	if len(h.m.overdue()) > 0 { // a waiting pop would race with the rest of the round
		if err := h.hangUpAll(); err != nil {
			return err
		}
	}
	round := func() error {
		h.m.timeOut()
		return h.b.Maintain()
	}
	if h.m.noFiring || !h.firingIsUnsure(true) {
		return h.fireWith(round)
	}
	h.m.forgetDeletions()
	return cmp.Or(switchOp{NoFiring: true}.run(h), round(), switchOp{}.run(h))
}

// switchOp stops or resumes the firing of timers.
type switchOp struct{ NoFiring bool }

func (o switchOp) run(h *harness) error {
	h.m.noFiring = o.NoFiring
	_, err := h.b.KV.SetSwitches(h.ctx, func(s *state.Switches) { s.NoFiring = o.NoFiring })
	return err
}

// verifyTimers compares the pending timers.
func (h *harness) verifyTimers() error {
	if n := h.b.Timers.Stats().Pending; n != len(h.m.timers) {
		return fmt.Errorf("%d timers are pending, want %v", n, sortedKeys(h.m.timers))
	}
	for k, t := range h.m.timers {
		got, err := h.b.Timers.Peek(h.ctx, state.DefaultTenant, k.space, k.name)
		if err != nil || got == nil {
			return fmt.Errorf("timer %v is missing (error: %w)", k, err)
		}
		t.id, t.deliverAt = cmp.Or(t.id, got.MessageID), cmp.Or(t.deliverAt, got.DeliverAt)
		if got.MessageID != t.id || got.DeliverAt != t.deliverAt || !near(got.DeliverAt, t.due) || string(got.TxnID) != t.item.Txn || got.Attempts != 0 || got.Encrypted != t.encrypted ||
			got.Options != t.item.options() {
			return fmt.Errorf("timer %+v, want %+v", *got, *t)
		}
	}
	return nil
}
