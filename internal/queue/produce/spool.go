package produce

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"queend"
	"queend/internal/disk/codec"
	"queend/segment"
)

// This file encodes the pushes that arrive during maintenance, which the broker keeps in a hidden queue.
// spoololdfiles.go finds the files in which a single node kept them up to version 0.4.0.

// A record holds one message, little endian:
//
//	0             4            8         12     12+length
//	| mark "SPRC" | length u32 | crc u32 | body |
//	body: | tenant 16 | queue | partition | message as in codec/message.go |
//
// crc is CRC-32C of the body. Payloads of encrypted queues are encrypted and flagged here too (R100).
const (
	mark     = "SPRC"
	headSize = 12
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// SpoolRecord is one spooled message.
type SpoolRecord struct {
	Tenant    queend.ID
	Queue     string
	Partition string
	Message   segment.Message
}

// Encode returns the bytes of a record.
func (r *SpoolRecord) Encode() []byte {
	size := headSize + len(r.Queue) + len(r.Partition) + codec.MessageHead + len(r.Message.Payload)
	e := codec.Encoder{Buf: make([]byte, headSize, size)}
	e.ID(r.Tenant)
	e.Text(r.Queue)
	e.Text(r.Partition)
	codec.AppendMessage(&e, &r.Message)
	body := e.Buf[headSize:]
	copy(e.Buf, mark)
	binary.LittleEndian.PutUint32(e.Buf[4:], uint32(len(body)))
	binary.LittleEndian.PutUint32(e.Buf[8:], crc32.Checksum(body, crcTable))
	return e.Buf
}

// ErrDamagedSpool means that bytes do not form a valid record.
var ErrDamagedSpool = errors.New("not a whole record")

// DecodeSpoolRecord is the inverse of Encode. The slices of the record point into raw. Its errors wrap ErrDamagedSpool.
func DecodeSpoolRecord(raw []byte) (*SpoolRecord, error) {
	size, whole := measure(raw)
	if !whole || size != len(raw) {
		return nil, ErrDamagedSpool
	}
	d := codec.Decoder{Buf: raw[headSize:]}
	r := &SpoolRecord{Tenant: d.ID(), Queue: d.Text(), Partition: d.Text()}
	codec.ReadMessage(&d, &r.Message)
	if d.Err == nil && len(d.Buf) > 0 {
		d.Fail("bytes behind the message")
	}
	if d.Err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamagedSpool, d.Err)
	}
	return r, nil
}

// measure returns the size of the record that data begins with, if that is there and matches its checksum.
func measure(data []byte) (size int, whole bool) {
	if len(data) < headSize || string(data[:len(mark)]) != mark {
		return 0, false
	}
	length := binary.LittleEndian.Uint32(data[4:])
	if int64(length) > int64(len(data)-headSize) {
		return 0, false
	}
	size = headSize + int(length)
	return size, crc32.Checksum(data[headSize:size], crcTable) == binary.LittleEndian.Uint32(data[8:])
}
