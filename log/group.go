package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"

	"queend"
)

// A segment is a sequence of entries, named and framed as tidwall/wal does it. An entry is a
// length-prefixed commit group:
//
//	| length uvarint | group |
//
// A zero byte in place of an entry ends the log. The bytes after it are old contents of a reused
// file (see spares.go) or block padding (see blocks.go). A file may also end right after an entry,
// and must if another file of its generation follows.
//
// A commit group, little endian:
//
//	0         4         8         9      12          16         20
//	| magic   | crc u32 | version | 0 0 0 | count u32 | size u32 |
//	20               28         36          44            52       52+size
//	| generation u64 | salt u64 | first u64 | durable u64 | records |
//
//	record:  | length uvarint | bytes |
//
// crc is the CRC-32C of the rest of the entry. It covers version, so an unknown version can be
// told from a flipped bit. count is the number of records and size their total bytes. first is the
// LSN of the first record; the others are consecutive. durable is the highest LSN known to be
// synced when the group was written, in every sync mode.
//
// generation and salt are the same throughout a generation. salt is random, so a payload that
// contains a copy of a log cannot pass for a group when recovery searches past invalid bytes.
//
// Only the first entry of a generation has no records. Its first is the generation's first LSN.
const (
	magic       = "\xb7qlg"
	version     = 1
	headerBytes = 52
)

// MaxRecord is the largest record that Append accepts, in bytes.
const MaxRecord = 256 << 20

// maxLSN keeps the sum of an LSN and a count from overflowing.
const maxLSN = queend.LSN(1) << 62

// recordOverhead is the most that the framing adds to one record, in bytes.
const recordOverhead = binary.MaxVarintLen32

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrVersion means that a newer program wrote the log. It does not indicate damage.
var ErrVersion = errors.New("log version not known to this program")

// header is the fixed part of a group.
type header struct {
	count      uint32
	size       uint32
	generation uint64
	salt       uint64
	first      queend.LSN
	durable    queend.LSN
}

// last is the LSN of the group's last record; first-1 when it has none.
func (h header) last() queend.LSN { return h.first + queend.LSN(h.count) - 1 }

// Group is a commit group read from disk: records that were written together under one checksum.
type Group struct {
	Generation  uint64
	File        string     // the segment file
	Offset      int64      // byte position of its entry in File
	First, Last queend.LSN // LSNs of its records
	Durable     queend.LSN // the highest LSN synced when it was written

	length int64 // bytes from Offset to the end of the entry
	body   []byte
}

// Records yields the records in order. The slices are valid only until the scan's visit returns.
func (g Group) Records() iter.Seq2[queend.LSN, []byte] {
	return func(yield func(queend.LSN, []byte) bool) {
		body := g.body
		for lsn := g.First; lsn <= g.Last; lsn++ {
			n, used := binary.Uvarint(body) // decodeGroup has checked the lengths
			end := used + int(n)
			if !yield(lsn, body[used:end:end]) {
				return
			}
			body = body[end:]
		}
	}
}

// groupSize is the length of the group that holds recs, in bytes.
func groupSize(recs [][]byte) int {
	n := headerBytes
	for _, rec := range recs {
		n += uvarintBytes(uint64(len(rec))) + len(rec)
	}
	return n
}

// appendGroup appends the group of recs to dst. It ignores h.count and h.size.
func appendGroup(dst []byte, h header, recs [][]byte) []byte {
	start := len(dst)
	dst = append(dst, magic...)
	dst = append(dst, 0, 0, 0, 0, version, 0, 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(recs)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(groupSize(recs)-headerBytes))
	dst = binary.LittleEndian.AppendUint64(dst, h.generation)
	dst = binary.LittleEndian.AppendUint64(dst, h.salt)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(h.first))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(h.durable))
	for _, rec := range recs {
		dst = binary.AppendUvarint(dst, uint64(len(rec)))
		dst = append(dst, rec...)
	}
	sum := crc32.Checksum(dst[start+8:], castagnoli)
	binary.LittleEndian.PutUint32(dst[start+4:], sum)
	return dst
}

// readHeader decodes a header without verifying it. data must hold at least headerBytes.
func readHeader(data []byte) header {
	return header{
		count:      binary.LittleEndian.Uint32(data[12:]),
		size:       binary.LittleEndian.Uint32(data[16:]),
		generation: binary.LittleEndian.Uint64(data[20:]),
		salt:       binary.LittleEndian.Uint64(data[28:]),
		first:      queend.LSN(binary.LittleEndian.Uint64(data[36:])),
		durable:    queend.LSN(binary.LittleEndian.Uint64(data[44:])),
	}
}

// decodeGroup verifies a group, including every record length, and returns its header and its
// records, which alias group. No allocation depends on the input. Any error other than ErrVersion
// means that the bytes are invalid.
func decodeGroup(group []byte) (header, []byte, error) {
	switch {
	case len(group) < headerBytes:
		return header{}, nil, fmt.Errorf("group of %d bytes is shorter than its header", len(group))
	case string(group[:4]) != magic:
		return header{}, nil, errors.New("no group: wrong magic")
	case crc32.Checksum(group[8:], castagnoli) != binary.LittleEndian.Uint32(group[4:]):
		return header{}, nil, errors.New("group checksum does not match")
	case group[8] != version:
		return header{}, nil, fmt.Errorf("group version %d: %w", group[8], ErrVersion)
	}
	h, body := readHeader(group), group[headerBytes:]
	if uint64(h.size) != uint64(len(body)) {
		return header{}, nil, fmt.Errorf("group says %d bytes of records and has %d", h.size, len(body))
	}
	if h.first == 0 || h.first > maxLSN {
		return header{}, nil, fmt.Errorf("group with LSN %d and %d records", h.first, h.count)
	}
	rest := body
	for i := range h.count {
		n, used := binary.Uvarint(rest)
		if used <= 0 || n > uint64(len(rest)-used) {
			return header{}, nil, fmt.Errorf("record %d of %d ends outside its group", i+1, h.count)
		}
		rest = rest[used+int(n):]
	}
	if len(rest) != 0 {
		return header{}, nil, fmt.Errorf("%d bytes behind the last record of a group", len(rest))
	}
	return h, body, nil
}

// entrySize is the length of the entry that holds group, in bytes.
func entrySize(group []byte) int64 {
	return int64(uvarintBytes(uint64(len(group))) + len(group))
}

// frameEntry returns the group in the first entry of data, and the end of that entry.
func frameEntry(data []byte) (group []byte, end int, err error) {
	n, used := binary.Uvarint(data)
	if used <= 0 {
		return nil, 0, errors.New("entry length is cut off or too long")
	}
	if n > uint64(len(data)-used) {
		return nil, 0, fmt.Errorf("entry of %d bytes, only %d left in the file", n, len(data)-used)
	}
	end = used + int(n)
	return data[used:end], end, nil
}

// findGroup returns the index in data of the first valid group at or after from that has this
// generation and salt, or -1. A generation or salt of 0 matches any.
func findGroup(data []byte, from int, generation, salt uint64) int {
	for {
		i := bytes.Index(data[from:], []byte(magic))
		if i < 0 {
			return -1
		}
		at := from + i
		from = at + 1
		if len(data)-at < headerBytes {
			return -1
		}
		h := readHeader(data[at:])
		if generation != 0 && h.generation != generation || salt != 0 && h.salt != salt || int64(h.size) > int64(len(data)-at-headerBytes) {
			continue
		}
		if _, _, err := decodeGroup(data[at : at+headerBytes+int(h.size)]); err == nil {
			return at
		}
	}
}

// uvarintBytes is the length of n as a uvarint.
func uvarintBytes(n uint64) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}
