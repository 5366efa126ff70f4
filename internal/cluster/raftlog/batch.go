package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"queend"
)

// Batch is the Data of a normal entry: broker records that have consecutive LSNs. Empty normal
// entries and configuration changes hold no batch and carry no LSN.
//
// The encoding, little endian:
//
//	0             4          12          20          24
//	| version u32 | term u64 | first u64 | count u32 | records |
//
//	record:  | length uvarint | bytes |
//
// It has no checksum, because the log and the transport that carry it have theirs.
type Batch struct {
	Version int        // the cluster version that the records were written for; at least 1
	Term    uint64     // the term in which they were planned
	First   queend.LSN // the LSN of the first record; at least 1
	Records [][]byte   // at least one
}

const batchHeaderBytes = 24

// Size returns an upper bound of the encoded size.
func (b *Batch) Size() int {
	size := batchHeaderBytes
	for _, rec := range b.Records {
		size += binary.MaxVarintLen32 + len(rec)
	}
	return size
}

// Encode returns the batch in a new slice.
func (b *Batch) Encode() []byte {
	data := binary.LittleEndian.AppendUint32(make([]byte, 0, b.Size()), uint32(b.Version))
	data = binary.LittleEndian.AppendUint64(data, b.Term)
	data = binary.LittleEndian.AppendUint64(data, uint64(b.First))
	data = binary.LittleEndian.AppendUint32(data, uint32(len(b.Records)))
	for _, rec := range b.Records {
		data = binary.AppendUvarint(data, uint64(len(rec)))
		data = append(data, rec...)
	}
	return data
}

// DecodeBatch decodes the result of Encode. The records point into data and have no spare capacity.
func DecodeBatch(data []byte) (Batch, error) {
	b, count, err := checkBatch(data)
	if err != nil {
		return Batch{}, err
	}
	b.Records = make([][]byte, count)
	rest := data[batchHeaderBytes:]
	for i := range b.Records {
		b.Records[i], rest, _ = cutRecord(rest)
	}
	return b, nil
}

// checkBatch verifies a batch without allocating. It returns the header and the number of records.
func checkBatch(data []byte) (Batch, uint32, error) {
	if len(data) < batchHeaderBytes {
		return Batch{}, 0, fmt.Errorf("batch of %d bytes is shorter than its header", len(data))
	}
	version, count := binary.LittleEndian.Uint32(data), binary.LittleEndian.Uint32(data[20:])
	b := Batch{Version: int(version), Term: binary.LittleEndian.Uint64(data[4:]), First: queend.LSN(binary.LittleEndian.Uint64(data[12:]))}
	switch {
	case version == 0 || version > math.MaxInt32:
		return Batch{}, 0, fmt.Errorf("batch has the invalid version %d", version)
	case count == 0:
		return Batch{}, 0, errors.New("batch has no records")
	case b.First == 0 || b.First > math.MaxInt64:
		return Batch{}, 0, fmt.Errorf("batch begins with the invalid LSN %d", b.First)
	}
	rest := data[batchHeaderBytes:]
	for i := range count {
		var ok bool
		if _, rest, ok = cutRecord(rest); !ok {
			return Batch{}, 0, fmt.Errorf("record %d of %d ends outside its batch", i+1, count)
		}
	}
	if len(rest) != 0 {
		return Batch{}, 0, fmt.Errorf("batch has %d bytes after its last record", len(rest))
	}
	return b, count, nil
}

// cutRecord splits the first record off data.
func cutRecord(data []byte) (rec, rest []byte, ok bool) {
	n, used := binary.Uvarint(data)
	if used <= 0 || n > uint64(len(data)-used) {
		return nil, nil, false
	}
	end := used + int(n)
	return data[used:end:end], data[end:], true
}
