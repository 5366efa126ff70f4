package engine

import (
	"encoding/binary"

	"queend"
	"queend/internal/state"
)

// MintID returns a random UUIDv7 for the millisecond of now. The caller holds the lock.
func (e *Engine) MintID(now int64) queend.ID {
	var id queend.ID
	ms := uint64(now / state.Millisecond)
	binary.BigEndian.PutUint64(id[0:8], ms<<16)
	binary.BigEndian.PutUint16(id[6:8], 0x7000|uint16(e.Config.Rand.Uint32())&0x0fff)
	binary.BigEndian.PutUint64(id[8:16], 0x8000000000000000|e.Config.Rand.Uint64()>>2)
	return id
}

// NextMessageID returns the id of the message after last in the same push. For the first message,
// last is zero and the caller must hold the lock.
//
// Ids rise with offsets, because stream clients sort by them. The first id of a push contains the
// microsecond of its record (RFC 9562, section 6.2, method 3). The others count up from it, so a
// segment stores one id for all of them. Such ids are easy to guess, so leases use MintID.
func (e *Engine) NextMessageID(last queend.ID, timestamp int64) queend.ID {
	if !last.IsZero() {
		binary.BigEndian.PutUint64(last[8:], binary.BigEndian.Uint64(last[8:])+1)
		return last
	}
	id := e.MintID(timestamp)
	binary.BigEndian.PutUint16(id[6:8], 0x7000|uint16(timestamp%state.Millisecond*4096/state.Millisecond))
	id[8] &^= 0x20 // keep the count from overflowing into the variant bits
	return id
}

// NewID is MintID for callers that do not hold the lock.
func (e *Engine) NewID(job TaskKind) (id queend.ID) {
	e.LockedFor(job, func() { id = e.MintID(e.Now()) })
	return id
}

// MintedAt returns the start of the millisecond in which an id from MintID was made.
func MintedAt(id queend.ID) int64 {
	return int64(binary.BigEndian.Uint64(id[:])>>16) * state.Millisecond
}
