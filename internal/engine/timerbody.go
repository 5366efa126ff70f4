package engine

import (
	"strconv"

	"queend/internal/state"
)

// TimerOverhead bounds the bytes that AddTimer adds to a record, besides the body, the queue's name,
// the key and a new partition.
const TimerOverhead = 104

// timerPeriod is the span of due times whose bodies share a partition. Timers that are due together
// are then read together, and their space is freed together.
const timerPeriod = 10 * state.Minute

// AddTimer adds the events that store a body and set a timer to it. The caller holds the lock.
func AddTimer(e *Engine, rec *state.Record, timer state.Timer, body *state.TimerBody) {
	addTimer(e, rec, timer, body, 0)
}

// MoveTimer is AddTimer for a timer that only gets a new copy of its body, and keeps the time of its last
// change.
func MoveTimer(e *Engine, rec *state.Record, timer state.Timer, body *state.TimerBody) {
	addTimer(e, rec, timer, body, body.Time)
}

func addTimer(e *Engine, rec *state.Record, timer state.Timer, body *state.TimerBody, firstStored int64) {
	slot := nextTimerSlot(e, rec, max(timer.FiresAt(e.State.Clock.Offset()), rec.Timestamp)/timerPeriod)
	m := body.Message
	m.Payload = body.Encode(firstStored)
	rec.AddMessage(slot.Partition, slot.Offset, &m)
	timer.Body, timer.BodyBytes = *slot, int64(body.Size())
	if e.IsUpgraded() {
		timer.JobHash = state.JobHash(timer.Queue(), body.TxnID, state.JobHome(body.Partition))
	}
	rec.Add(&state.TimerSet{Timer: timer})
	slot.Offset++
}

// nextTimerSlot returns where the record's next body of a period is stored. It creates the queue and
// the partition on first use.
func nextTimerSlot(e *Engine, rec *state.Record, period int64) *state.Address {
	if rec.TimerSlots == nil {
		rec.TimerSlots = &state.TimerSlots{Next: map[int64]*state.Address{}}
		if q := e.State.Queue(state.DefaultTenant, state.TimersQueue); q != nil {
			rec.TimerSlots.Queue = q.ID
		} else {
			ev := e.AddQueue(rec, state.DefaultTenant, state.TimersQueue)
			ev.Namespace, ev.Task, ev.Options = "", "", state.Options{}
			rec.Add(ev)
			rec.TimerSlots.Queue = ev.ID
		}
	}
	slots := rec.TimerSlots
	if slot := slots.Next[period]; slot != nil {
		return slot
	}
	name, slot := strconv.FormatInt(period, 10), &state.Address{}
	if p := e.State.PartitionNamed(state.DefaultTenant, state.TimersQueue, name); p != nil {
		slot.Partition, slot.Offset = p.ID, p.End
	} else {
		ev := e.NewPartition(rec, slots.Queue, name)
		rec.Add(ev)
		slot.Partition = ev.ID
	}
	slots.Next[period] = slot
	return slot
}
