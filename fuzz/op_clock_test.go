package fuzz

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"queend"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// The commands in this file set the system clock (A18, T25). The rest of the model knows only steady
// time, so it checks that no span is affected. What follows the system clock is checked here, in a
// tenant of its own.

var clockTenant = queend.ID{15: 0x18}

// mClock is the system clock, and what that tenant has.
type mClock struct {
	wrongBy int64 // as far as the broker has noticed

	delayed, named map[string]int64 // when each message is due, in steady time and in wall time
	created        int64            // of the last message
	recursSince    int64            // the steady time at which the recurring timer was created, or 0
	fired          map[int64]bool   // its slots
	latest         int64            // the latest wall time that it has seen
}

// namesInstant reports whether a command of the rest of the model has a time that only one clock fits.
func namesInstant(o op) bool {
	switch o := o.(type) {
	case popOp:
		return o.Sub.At != 0
	case restartOp:
		return o.Back != 0
	case pushOp:
		return slices.ContainsFunc(o.Items, func(it pushItem) bool { return it.Delay != 0 })
	case txnOp:
		return len(o.Riders.Timers) > 0 || slices.ContainsFunc(o.Parts, func(p txnPartOp) bool { return p.Push != nil && p.Push.Delay != 0 })
	case setBackOp, seekOp, purgeOp, subscribeOp, timersOp, switchOp, searchTimersOp:
		return true
	}
	return false
}

// stepOp sets the system clock, while the broker runs or while it restarts.
type stepOp struct {
	WrongBy int64
	Restart *restartOp
}

func (o stepOp) run(h *harness) error {
	if err := (clockCheckOp{}).run(h); err != nil {
		return err
	}
	h.wrongBy.Store(o.WrongBy)
	if o.Restart != nil {
		if err := o.Restart.run(h); err != nil {
			return err
		}
	}
	h.m.system.wrongBy = o.WrongBy
	return clockCheckOp{}.run(h)
}

func (h *harness) wallNow() int64 { return h.m.now + h.wrongBy.Load() }

// delayOp pushes a message that is due in some seconds, as a delay or as an instant.
type delayOp struct {
	Seconds int64
	Named   bool
}

func (o delayOp) run(h *harness) error {
	c, id := &h.m.system, fmt.Sprint(h.m.command)
	delay := produce.Delay{Micros: o.Seconds * second}
	if o.Named {
		delay = produce.Delay{Micros: h.wallNow() + o.Seconds*second, Absolute: true}
		c.named[id] = delay.Micros
	} else {
		c.delayed[id] = h.m.now + delay.Micros
	}
	_, err := h.b.Producer.Push(h.ctx, nil, clockTenant, nil, []produce.PushItem{{Queue: "timed", TxnID: []byte(id), Payload: []byte("1"), Delay: &delay}})
	return err
}

// recurOp registers a timer for every minute, or registers it again.
type recurOp struct{}

func (recurOp) run(h *harness) error {
	if err := (clockCheckOp{}).run(h); err != nil {
		return err
	}
	noDedup := []state.Setting{{Name: "dedupWindowSeconds"}} // which would hide a second firing
	_, err := h.b.Admin.Configure(h.ctx, admin.Configure{Tenant: clockTenant, Queue: "timed", Settings: noDedup})
	slots := timer.Op{Queue: "timed", Key: "k", TxnID: []byte("slot"), Payload: []byte("1"), Cron: "* * * * *"}
	_, scheduleErr := h.b.Timers.Apply(h.ctx, clockTenant, nil, []timer.Op{slots})
	if c := &h.m.system; c.recursSince == 0 {
		c.recursSince, c.latest = h.m.now, h.wallNow()
	}
	return errors.Join(err, scheduleErr)
}

// clockCheckOp fires the timers, and checks that exactly those have arrived that are due.
type clockCheckOp struct{}

func (clockCheckOp) run(h *harness) error {
	c := &h.m.system
	if err := h.b.Timers.Fire(); err != nil {
		return err
	}
	got, err := h.b.Consumer.Pop(h.ctx,
		consume.PopRequest{Tenant: clockTenant, Queue: "timed", Batch: 1000, AutoAck: true})
	if err != nil {
		return err
	}
	for i := range got.Messages {
		if err := c.receive(h, &got.Messages[i]); err != nil {
			return err
		}
	}
	overdue := func(all map[string]int64, now int64) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(all)), func(due int64) bool { return due+millisecond <= now })
	}
	if overdue(c.delayed, h.m.now) || overdue(c.named, h.wallNow()) {
		return fmt.Errorf("at %d, or %d by the system clock, messages are overdue: %+v", h.m.now, h.wallNow(), *c)
	}
	if slot := h.wallNow() / minute * minute; c.recursSince != 0 && slot > c.latest && !c.fired[slot] {
		return fmt.Errorf("the slot %d has not fired", slot)
	}
	c.latest = max(c.latest, h.wallNow())
	return nil
}

func (c *mClock) receive(h *harness, m *consume.Delivered) error {
	id, created := string(m.TxnID), h.b.Clock().CreatedAt(m.PartitionUUID, m.Time)
	if created < c.created {
		return fmt.Errorf("createdAt falls from %d to %d", c.created, created)
	}
	c.created = created
	due, now := c.named[id], h.wallNow()
	if text, isSlot := strings.CutPrefix(id, "slot@"); isSlot {
		slot, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return err
		}
		if due = slot.UnixMicro(); c.fired[due] {
			return fmt.Errorf("%s has fired twice", id)
		}
		c.fired[due] = true
	} else if c.delayed[id] != 0 {
		due, now = c.delayed[id], h.m.now
	}
	delete(c.named, id)
	if delete(c.delayed, id); due == 0 || due > now+millisecond {
		return fmt.Errorf("%s has arrived at %d, and was due at %d", id, now, due)
	}
	return nil
}

// clock makes a command for a sequence in which the system clock is set.
func (g *gen) clock() op {
	switch n := g.IntN(30); {
	case n < 4:
		o := stepOp{WrongBy: pick(g.Rand, int64(0), 0, 7, -7, 150, -150, 3600, -3600, 40*86400, -40*86400) * second}
		if g.oneIn(3) {
			o.Restart = &restartOp{Crash: g.oneIn(2)}
		}
		return o
	case n < 7:
		return delayOp{pick(g.Rand, int64(1), 30, 200), g.oneIn(2)}
	case n < 8:
		return recurOp{}
	case n < 10:
		return clockCheckOp{}
	}
	for {
		if o := g.ordinary(); !namesInstant(o) {
			return o
		}
	}
}
