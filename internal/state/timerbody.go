package state

import (
	"cmp"

	"queend/internal/disk/codec"
	"queend/segment"
)

// TimerBody is the part of a timer that does not stay in memory. It is stored as one message of
// TimersQueue, which has the id, transaction id, trace id, producer, headers, options and encryption
// flag of the message that the timer will push, and this payload:
//
//	| version u8 = 1 | encrypted by the client u8 | partition: length, bytes
//	| cron: length, bytes | time zone: length, bytes | payload as stored: the rest |
//
// A body that has been stored again has version 2, and its first time after that byte. One with Follows has version 3,
// and that time or 0. Versions are on disk: add, never change.
type TimerBody struct {
	segment.Message        // Time is when the body was first stored
	Partition       string // the destination
	Cron, Zone      string // of a recurring timer
	ClientEncrypted bool
	// Follows makes the timer wait for an unfinished job with its id, and exempts it from the dedup window (J11).
	Follows bool
}

const (
	timerBodyVersion = 1
	movedBodyVersion = 2 // since format 5
	followingVersion = 3 // since format 7
)

// DecodeTimerBody reads a message of TimersQueue. The body aliases it.
func DecodeTimerBody(m *segment.Message) (TimerBody, error) {
	b, d := TimerBody{Message: *m}, codec.Decoder{Buf: m.Payload}
	if v := d.Byte(); v == movedBodyVersion || v == followingVersion {
		b.Time, b.Follows = cmp.Or(d.Int(), m.Time), v == followingVersion
	} else if d.Err == nil && v != timerBodyVersion {
		d.Fail("unknown version of a timer")
	}
	b.ClientEncrypted = d.Bool()
	b.Partition, b.Cron, b.Zone = d.Text(), d.Text(), d.Text()
	b.Payload = d.Buf
	return b, d.Err
}

// Encode returns the payload of the body's message. firstStored is 0 unless the body moves.
func (b *TimerBody) Encode(firstStored int64) []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 24+len(b.Partition)+len(b.Cron)+len(b.Zone)+len(b.Payload))}
	switch {
	case b.Follows:
		e.Byte(followingVersion)
		e.Int(firstStored)
	case firstStored != 0:
		e.Byte(movedBodyVersion)
		e.Int(firstStored)
	default:
		e.Byte(timerBodyVersion)
	}
	e.Bool(b.ClientEncrypted)
	e.Text(b.Partition)
	e.Text(b.Cron)
	e.Text(b.Zone)
	return append(e.Buf, b.Payload...)
}

// Size bounds the encoded size of the body.
func (b *TimerBody) Size() int {
	const overhead = 64
	texts := len(b.TxnID) + len(b.Headers) + len(b.Producer) + len(b.Partition) + len(b.Cron) + len(b.Zone)
	return len(b.Payload) + texts + overhead
}
