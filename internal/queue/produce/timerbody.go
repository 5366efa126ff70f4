package produce

import (
	"strconv"

	"queend/internal/disk/codec"
	"queend/internal/state"
	"queend/segment"
)

// TimerBody is the part of a timer that does not stay in memory. It is stored as one message of
// state.TimersQueue, which has the id, transaction id, trace id, producer, headers, options and encryption
// flag of the message that the timer will push, and this payload:
//
//	| version u8 = 1 | encrypted by the client u8 | partition: length, bytes
//	| cron: length, bytes | time zone: length, bytes | payload as stored: the rest |
//
// A body that MoveTimer has stored again has version 2, and its first time after that byte.
// Versions are on disk: add, never change.
type TimerBody struct {
	segment.Message        // Time is when the body was first stored
	Partition       string // the destination
	Cron, Zone      string // of a recurring timer
	ClientEncrypted bool
}

const (
	timerBodyVersion = 1
	movedBodyVersion = 2 // since format 5
)

// DecodeTimerBody reads a message of state.TimersQueue. The body aliases it.
func DecodeTimerBody(m *segment.Message) (TimerBody, error) {
	b, d := TimerBody{Message: *m}, codec.Decoder{Buf: m.Payload}
	if v := d.Byte(); v == movedBodyVersion {
		b.Time = d.Int()
	} else if d.Err == nil && v != timerBodyVersion {
		d.Fail("unknown version of a timer")
	}
	b.ClientEncrypted = d.Bool()
	b.Partition, b.Cron, b.Zone = d.Text(), d.Text(), d.Text()
	b.Payload = d.Buf
	return b, d.Err
}

func (b *TimerBody) encode(version byte) []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 24+len(b.Partition)+len(b.Cron)+len(b.Zone)+len(b.Payload))}
	e.Byte(version)
	if version == movedBodyVersion {
		e.Int(b.Time)
	}
	e.Bool(b.ClientEncrypted)
	e.Text(b.Partition)
	e.Text(b.Cron)
	e.Text(b.Zone)
	return append(e.Buf, b.Payload...)
}

// Size bounds the encoded size of the body.
func (b *TimerBody) Size() int {
	return len(b.Payload) + len(b.TxnID) + len(b.Headers) + len(b.Producer) + len(b.Partition) + len(b.Cron) + len(b.Zone) + MessageOverhead
}

// TimerOverhead bounds the bytes that AddTimer adds to a record, besides the body, the queue's name,
// the key and a new partition.
const TimerOverhead = 96

// timerPeriod is the span of due times whose bodies share a partition. Timers that are due together
// are then read together, and their space is freed together.
const timerPeriod = 10 * state.Minute

// AddTimer adds the events that store a body and set a timer to it. The caller holds the lock.
func (svc *Service) AddTimer(rec *state.Record, timer state.Timer, body *TimerBody) {
	svc.addTimer(rec, timer, body, timerBodyVersion)
}

// MoveTimer is AddTimer for a timer that only gets a new copy of its body, and keeps the time of its last
// change.
func (svc *Service) MoveTimer(rec *state.Record, timer state.Timer, body *TimerBody) {
	svc.addTimer(rec, timer, body, movedBodyVersion)
}

func (svc *Service) addTimer(rec *state.Record, timer state.Timer, body *TimerBody, version byte) {
	slot := svc.nextTimerSlot(rec, max(timer.FiresAt(svc.state.Clock.Offset()), rec.Timestamp)/timerPeriod)
	m := body.Message
	m.Payload = body.encode(version)
	rec.AddMessage(slot.Partition, slot.Offset, &m)
	timer.Body, timer.BodyBytes = *slot, int64(body.Size())
	rec.Add(&state.TimerSet{Timer: timer})
	slot.Offset++
}

// nextTimerSlot returns where the record's next body of a period is stored. It creates the queue and
// the partition on first use.
func (svc *Service) nextTimerSlot(rec *state.Record, period int64) *state.Address {
	if rec.TimerSlots == nil {
		rec.TimerSlots = &state.TimerSlots{Next: map[int64]*state.Address{}}
		if q := svc.state.Queue(state.DefaultTenant, state.TimersQueue); q != nil {
			rec.TimerSlots.Queue = q.ID
		} else {
			ev := svc.engine.AddQueue(rec, state.DefaultTenant, state.TimersQueue)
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
	if p := svc.state.PartitionNamed(state.DefaultTenant, state.TimersQueue, name); p != nil {
		slot.Partition, slot.Offset = p.ID, p.End
	} else {
		ev := svc.engine.NewPartition(rec, slots.Queue, name)
		rec.Add(ev)
		slot.Partition = ev.ID
	}
	slots.Next[period] = slot
	return slot
}
