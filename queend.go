// Package queend defines the scalar types that the broker's packages share: offsets, log sequence
// numbers, ids and scopes.
package queend

import (
	"encoding/binary"
	"errors"
	"strconv"
)

// Offset is the position of a message in its partition. Offsets start at 0 and have no gaps (R1).
type Offset int64

// NoOffset precedes the first message. It is the cursor of a group that has consumed nothing.
const NoOffset Offset = -1

// String prints the offset in decimal.
func (o Offset) String() string { return strconv.FormatInt(int64(o), 10) }

// QueueID is the internal number of a queue, from 1, never reused.
type QueueID uint64

// PartitionID is the internal number of a partition, from 1, never reused.
type PartitionID uint64

// GroupID is the internal number of one consumer group on one queue, from 1,
// never reused.
type GroupID uint64

// LSN is a log sequence number: the position of a record in the log, from 1. 0 precedes all
// records.
type LSN uint64

// FileID is the number of a segment file, from 1, never reused.
type FileID uint64

// ID is a UUID in its binary form. The zero ID is "unknown" (R82).
type ID [16]byte

// ErrID is returned by ParseID for text that is not a UUID.
var ErrID = errors.New("not a UUID")

// IsZero reports whether the id is the zero UUID.
func (id ID) IsZero() bool { return id == ID{} }

// String prints the id as 36 characters in lower case.
func (id ID) String() string { return string(id.Append(nil)) }

// Append appends the 36 characters of the id to dst.
func (id ID) Append(dst []byte) []byte {
	n := len(dst)
	dst = append(dst, "00000000-0000-0000-0000-000000000000"...)
	text := (*[36]byte)(dst[n:])
	binary.LittleEndian.PutUint32(text[0:], fourDigits(id[0], id[1]))
	binary.LittleEndian.PutUint32(text[4:], fourDigits(id[2], id[3]))
	binary.LittleEndian.PutUint32(text[9:], fourDigits(id[4], id[5]))
	binary.LittleEndian.PutUint32(text[14:], fourDigits(id[6], id[7]))
	binary.LittleEndian.PutUint32(text[19:], fourDigits(id[8], id[9]))
	binary.LittleEndian.PutUint32(text[24:], fourDigits(id[10], id[11]))
	binary.LittleEndian.PutUint32(text[28:], fourDigits(id[12], id[13]))
	binary.LittleEndian.PutUint32(text[32:], fourDigits(id[14], id[15]))
	return dst
}

// fourDigits returns the hexadecimal digits of two bytes, little endian.
func fourDigits(a, b byte) uint32 { return uint32(digitTexts[a]) | uint32(digitTexts[b])<<16 }

// ParseID reads the 36-character form of a UUID, in either case.
func ParseID(s string) (ID, error) {
	var id ID
	if len(s) != 36 || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return ID{}, ErrID
	}
	var seen byte
	for i, at := range digitPairs {
		high, low := digitValues[s[at]], digitValues[s[at+1]]
		seen |= high | low
		id[i] = high<<4 | low
	}
	if seen >= noDigit {
		return ID{}, ErrID
	}
	return id, nil
}

// digitPairs holds the position of each byte's two digits in a UUID's text.
var digitPairs = [16]uint8{0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34}

// digitTexts maps a byte to its two digits, little endian.
var digitTexts = func() (table [256]uint16) {
	const digits = "0123456789abcdef"
	for b := range table {
		table[b] = uint16(digits[b>>4]) | uint16(digits[b&15])<<8
	}
	return table
}()

const noDigit = 16

// digitValues maps a hexadecimal digit of either case to its value, and other bytes to noDigit.
var digitValues = func() (table [256]byte) {
	for c := range table {
		table[c] = noDigit
	}
	for value := range 16 {
		table["0123456789abcdef"[value]], table["0123456789ABCDEF"[value]] = byte(value), byte(value)
	}
	return table
}()
