package state

import (
	"encoding/binary"

	"queend"
	"queend/segment"
)

// Clients take the messages with one partitionId to be ordered: after a failure they skip the rest, and they ack only
// the last. A pop therefore gives each job a handle in place of that id (P5). It is a UUID of version 8, big endian:
//
//	0            6               7              8                9               12            16
//	| offset u48 | 0x8, check u4 | partition u8 | 0b10, check u6 | partition u24 | id hash u32 |
//
// check is from the partition's UUID. With the hash of the transaction id, an ack finds its job without reading ids.
//
// From partition number 2^32 on a handle is wide: its first byte has the upper 8 bits of that number, which leaves 40
// for the offset. No bit is free to say so, so it has version 5, which clients that validate UUIDs accept too.
const (
	narrowPartitionBits = 32
	narrowOffsetBits    = 48
	wideOffsetBits      = narrowOffsetBits - (indexNumberBits - narrowPartitionBits)

	narrowVersion = 0x80
	wideVersion   = 0x50
	handleVariant = 0x80
)

// handleForm returns the version of the partition's handles, and how many bits they have for an offset.
func (p *Partition) handleForm() (version byte, offsetBits int) {
	if p.ID < 1<<narrowPartitionBits {
		return narrowVersion, narrowOffsetBits
	}
	return wideVersion, wideOffsetBits
}

// JobHandle returns the handle of a job. If its offset does not fit, that is the UUID of its partition.
func (p *Partition) JobHandle(off queend.Offset, txn []byte) (id queend.ID) {
	_, offsetBits := p.handleForm()
	if off >= 1<<offsetBits {
		return p.UUID
	}
	upper := uint64(p.ID >> narrowPartitionBits)
	binary.BigEndian.PutUint64(id[:], (upper<<wideOffsetBits|uint64(off))<<16)
	binary.BigEndian.PutUint32(id[8:], uint32(p.ID))
	id[7] = id[8]
	id[6], id[8] = p.handleCheck()
	binary.BigEndian.PutUint32(id[12:], uint32(segment.Hash(txn))^binary.BigEndian.Uint32(p.UUID[10:]))
	return id
}

func (p *Partition) handleCheck() (version, variant byte) {
	version, _ = p.handleForm()
	return version | p.UUID[14]&0x0f, handleVariant | p.UUID[15]&0x3f
}

// SplitHandle returns the job that an id names, if it has the form of a handle.
func SplitHandle(id queend.ID) (at Address, is bool) {
	at.Partition = queend.PartitionID(binary.BigEndian.Uint32([]byte{id[7], id[9], id[10], id[11]}))
	at.Offset = queend.Offset(binary.BigEndian.Uint64(id[:]) >> 16)
	version := id[6] & 0xf0
	if version != wideVersion {
		return at, version == narrowVersion
	}
	upper := queend.PartitionID(at.Offset >> wideOffsetBits)
	at.Partition |= upper << narrowPartitionBits
	at.Offset &= 1<<wideOffsetBits - 1
	return at, upper != 0
}

// partitionOfHandle returns nil unless id is the handle of a job.
func (s *State) partitionOfHandle(id queend.ID) *Partition {
	at, is := SplitHandle(id)
	if !is {
		return nil
	}
	p := s.Partitions.Get(at.Partition)
	if p == nil || !p.Listed || p.Queue.IsInternal() {
		return nil
	}
	if version, variant := p.handleCheck(); id[6] != version || id[8] != variant {
		return nil
	}
	return p
}
