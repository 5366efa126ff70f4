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
const (
	handleOffsets    = 1 << 48
	handlePartitions = 1 << 32
	handleMark       = 0x80 // both the version and the variant
)

// JobHandle returns the handle of a job. If its numbers do not fit, that is the UUID of its partition.
func (p *Partition) JobHandle(off queend.Offset, txn []byte) (id queend.ID) {
	if off >= handleOffsets || p.ID >= handlePartitions {
		return p.UUID
	}
	binary.BigEndian.PutUint64(id[:], uint64(off)<<16)
	binary.BigEndian.PutUint32(id[8:], uint32(p.ID))
	id[7] = id[8]
	id[6], id[8] = p.handleCheck()
	binary.BigEndian.PutUint32(id[12:], uint32(segment.Hash(txn))^binary.BigEndian.Uint32(p.UUID[10:]))
	return id
}

func (p *Partition) handleCheck() (version, variant byte) {
	return handleMark | p.UUID[14]&0x0f, handleMark | p.UUID[15]&0x3f
}

// SplitHandle returns the job that an id names, if it has the form of a handle.
func SplitHandle(id queend.ID) (at Address, is bool) {
	at.Partition = queend.PartitionID(binary.BigEndian.Uint32([]byte{id[7], id[9], id[10], id[11]}))
	at.Offset = queend.Offset(binary.BigEndian.Uint64(id[:]) >> 16)
	return at, id[6]&0xf0 == handleMark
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
