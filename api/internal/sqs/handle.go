package sqs

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"queend"
	"queend/internal/queue/consume"
)

// A receipt handle (SQ37) is this in base64url, big endian:
//
//	0            1           17      33           41        45
//	| version u8 | partition | lease | offset u64 | sum u32 |
//
// sum is the xxHash of the queue's name plus that of all before it, so a damaged handle and one of another queue are
// refused alike. It is no signature: the token gives the right to the messages of a queue.
const (
	handleVersion = 1
	handleBytes   = 45
	checkedBytes  = handleBytes - 4
	handleLength  = handleBytes / 3 * 4
)

// handleCodec writes and reads the handles of one queue. It is the hash of the name.
type handleCodec uint64

func handlesOf(queue string) handleCodec { return handleCodec(xxhash.Sum64String(queue)) }

func (h handleCodec) sum(checked []byte) uint32 { return uint32(uint64(h) + xxhash.Sum64(checked)) }

func (h handleCodec) append(dst []byte, r consume.Receipt) []byte {
	b := append(make([]byte, 0, handleBytes), handleVersion)
	b = append(append(b, r.Partition[:]...), r.Lease[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(r.Offset))
	b = binary.BigEndian.AppendUint32(b, h.sum(b))
	return base64.RawURLEncoding.AppendEncode(dst, b)
}

func (h handleCodec) parse(handle []byte) (r consume.Receipt, ok bool) {
	if len(handle) != handleLength {
		return r, false
	}
	b, err := base64.RawURLEncoding.AppendDecode(make([]byte, 0, handleBytes), handle)
	if err != nil || len(b) != handleBytes || b[0] != handleVersion || binary.BigEndian.Uint32(b[checkedBytes:]) != h.sum(b[:checkedBytes]) {
		return r, false
	}
	r.Partition, r.Lease = queend.ID(b[1:17]), queend.ID(b[17:33])
	r.Offset = queend.Offset(binary.BigEndian.Uint64(b[33:]))
	return r, r.Offset >= 0
}
