package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/state"
	"queend/internal/timer"
)

func hourly() timer.Op {
	op := timerOp("tick", 0)
	op.Cron = "@hourly"
	return op
}

func TestT26_ADueSlotSurvivesTheRegistrationOfItsSchedule(t *testing.T) {
	f := func(name string, kept bool, change func(*timer.Op)) {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			op := hourly()
			due := r.applyTimers(op)[0].DeliverAt
			r.pass(due - r.now + state.Minute)
			r.reopen()
			change(&op)
			assert.Equal(t, r.applyTimers(op)[0].DeliverAt == due, kept)
			r.ride(Riders{Timers: []timer.Op{op}})
			r.fireAfter(0)
			if !kept {
				assert.Equal(t, r.b.Timers.Stats().Fired, uint64(0))
				return
			}
			m := r.consumeAll().want(string(op.TxnID) + "@" + time.UnixMicro(due).UTC().Format(time.RFC3339)).Messages[0]
			assert.DeepEqual(t, m.Payload, op.Payload)
			assert.Assert(t, r.applyTimers(op)[0].DeliverAt > r.now, "the slot has fired")
		})
	}
	f("unchanged", true, func(*timer.Op) {})
	f("another message", true, func(op *timer.Op) { op.Payload, op.TxnID = []byte("2"), []byte("v2") })
	f("another spelling", true, func(op *timer.Op) { op.Cron, op.TimeZone = "0 * * * *", "UTC" })
	f("a delay that skips no slot", true, func(op *timer.Op) { op.Delay = state.Second })
	f("postponed", false, func(op *timer.Op) { op.Delay = 2 * state.Hour })
	f("another schedule", false, func(op *timer.Op) { op.Cron = "30 * * * *" })
	f("another zone", false, func(op *timer.Op) { op.TimeZone = "Asia/Kolkata" })
}

func TestT26_ASlotAfterAGapInTheTimeOfDayIsKept(t *testing.T) {
	r := newRig(t)
	r.pass(time.Date(2037, 3, 28, 12, 0, 0, 0, time.UTC).UnixMicro() - r.now)
	op := hourly()
	op.Cron, op.TimeZone = "30 2 * * *", "Europe/Rome"
	due := r.applyTimers(op)[0].DeliverAt
	assert.Equal(t, due, time.Date(2037, 3, 29, 1, 30, 0, 0, time.UTC).UnixMicro())
	r.pass(state.Day)
	assert.Equal(t, r.applyTimers(op)[0].DeliverAt, due)
}

func TestT15_TimersFireAsSoonAsTheirQueueHasRoom(t *testing.T) {
	f := func(name string, makeRoom func(*rig)) {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.options(func(o *state.Options) { o.MaxMessages = 2 })
			r.applyTimers(timerOp("a", 0), timerOp("b", 0), timerOp("c", 0), timerOp("d", 0))
			r.fireAfter(0)
			assert.Equal(t, r.b.Timers.Stats().Pending, 2)
			<-r.b.Timers.Signal // from the start
			makeRoom(r)
			assert.Equal(t, len(r.b.Timers.Signal), 1)
			r.must(r.b.Timers.Fire())
			assert.Equal(t, r.b.Timers.Stats().Pending, 0)
		})
	}
	f("ack", func(r *rig) { r.pop(2).ack("a=completed b=completed") })
	f("autoAck", func(r *rig) { r.consumeAll() })
	f("a higher limit", func(r *rig) { r.options(func(o *state.Options) { o.MaxMessages = 4 }) })
	f("deletion", func(r *rig) { r.deleteQueue("q") })
}

func (r *rig) deleteQueue(name string) {
	r.Helper()
	_, err := r.b.Admin.DeleteQueue(r.Context(), state.DefaultTenant, name)
	r.must(err)
}

func TestT15_TimersKeepTheirOrderWhileAQueueDrains(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxMessages = 10 })
	var keys []string
	for i := range 200 {
		keys = append(keys, fmt.Sprintf("%03d", i))
		r.applyTimers(timerOp(keys[i], 0))
	}
	for r.fireAfter(0); len(keys) > 0; keys = keys[10:] {
		r.consumeAll().want(strings.Join(keys[:10], " "))
		r.must(r.b.Timers.Fire())
	}
}
