package sqs

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"

	"queend"
	"queend/broker"
)

// A receipt handle (SQ37) is this in base64url, big endian:
//
//	0            1           17      33           41        45
//	| version u8 | partition | lease | offset u64 | crc u32 |
//
// crc is the CRC-32C of the queue's name and of all before it, so a damaged handle and one of another queue are
// refused alike. It is no signature: only the lease, which the broker checks, gives the right to a message.
const (
	handleVersion = 1
	handleBytes   = 45
	checkedBytes  = handleBytes - crc32.Size
	handleLength  = handleBytes / 3 * 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// handleCodec writes and reads the handles of one queue. It is the CRC of the name.
type handleCodec uint32

func handlesOf(queue string) handleCodec {
	return handleCodec(crc32.Checksum([]byte(queue), castagnoli))
}

func (h handleCodec) append(dst []byte, r broker.Receipt) []byte {
	b := append(make([]byte, 0, handleBytes), handleVersion)
	b = append(append(b, r.Partition[:]...), r.Lease[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(r.Offset))
	b = binary.BigEndian.AppendUint32(b, crc32.Update(uint32(h), castagnoli, b))
	return base64.RawURLEncoding.AppendEncode(dst, b)
}

func (h handleCodec) parse(handle []byte) (r broker.Receipt, ok bool) {
	if len(handle) != handleLength {
		return r, false
	}
	b, err := base64.RawURLEncoding.AppendDecode(make([]byte, 0, handleBytes), handle)
	if err != nil || len(b) != handleBytes || b[0] != handleVersion ||
		binary.BigEndian.Uint32(b[checkedBytes:]) != crc32.Update(uint32(h), castagnoli, b[:checkedBytes]) {
		return r, false
	}
	r.Partition, r.Lease = queend.ID(b[1:17]), queend.ID(b[17:33])
	r.Offset = queend.Offset(binary.BigEndian.Uint64(b[33:]))
	return r, r.Offset >= 0
}
