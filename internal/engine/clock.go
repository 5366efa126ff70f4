package engine

import (
	"encoding/binary"

	"queend"
	"queend/internal/state"
)

// timekeeper is what the broker knows about time; under its lock.
type timekeeper struct {
	now  int64 // highest value given
	read int64 // last value of Config.Now
	lead int64 // what has to be added to it, since it went back
}

// burstLead is how far stamps of records that follow each other within
// microseconds may run ahead of the clock without it having gone back.
const burstLead = 10 * state.Millisecond

// Now is the broker's clock: it never goes back, not even over a restart, and
// it never stands still. Where Config.Now goes back, or starts below the stamp
// of the newest record, time goes on from where it was.
func (e *Engine) Now() int64 {
	c, read := &e.clock, e.Config.Now()
	if read < c.read {
		c.lead += c.read - read
	}
	c.read = read
	if behind := e.State.LastTimestamp - (read + c.lead); behind > burstLead {
		c.lead += behind
	}
	c.now = max(c.now, read+c.lead, e.State.LastTimestamp)
	return c.now
}

// MintID mints a UUIDv7 for the millisecond of now. The caller holds the lock.
func (e *Engine) MintID(now int64) queend.ID {
	var id queend.ID
	ms := uint64(now / state.Millisecond)
	binary.BigEndian.PutUint64(id[0:8], ms<<16)
	binary.BigEndian.PutUint16(id[6:8], 0x7000|uint16(e.Config.Rand.Uint32())&0x0fff)
	binary.BigEndian.PutUint64(id[8:16], 0x8000000000000000|e.Config.Rand.Uint64()>>2)
	return id
}

// NextMessageID mints the id of a message that follows the one with id last in the same
// push, or of the first one when last is zero; only that needs the lock.
//
// Ids rise with offsets, because stream clients sort by them. The first id of a push has
// the microsecond of its record after the millisecond (RFC 9562, 6.2, method 3), and
// stamps rise from record to record. The others count on in the random bits, so that a
// segment stores one id for all of them. Such ids are easy to guess.
func (e *Engine) NextMessageID(last queend.ID, timestamp int64) queend.ID {
	if !last.IsZero() {
		binary.BigEndian.PutUint64(last[8:], binary.BigEndian.Uint64(last[8:])+1)
		return last
	}
	id := e.MintID(timestamp)
	binary.BigEndian.PutUint16(id[6:8], 0x7000|uint16(timestamp%state.Millisecond*4096/state.Millisecond))
	id[8] &^= 0x20 // the count cannot overflow into the variant
	return id
}

// NewID mints a UUIDv7 that names nothing in the state.
func (e *Engine) NewID() (id queend.ID) {
	e.Locked(func() { id = e.MintID(e.Now()) })
	return id
}
