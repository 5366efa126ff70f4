package segment

import (
	"encoding/binary"

	"queend"
)

// packUUID parses b as a UUID. It accepts only lower case, so that printing the id gives b again.
func packUUID(b []byte) (id queend.ID, ok bool) {
	if len(b) != 36 || b[8] != '-' || b[13] != '-' || b[18] != '-' || b[23] != '-' {
		return id, false
	}
	b0, bad0 := packDigits(binary.LittleEndian.Uint64(b))
	b1, bad1 := packDigits(aroundDash(b[9:]))
	b2, bad2 := packDigits(aroundDash(b[19:]))
	b3, bad3 := packDigits(binary.LittleEndian.Uint64(b[28:]))
	binary.LittleEndian.PutUint64(id[:8], b0|b1<<32)
	binary.LittleEndian.PutUint64(id[8:], b2|b3<<32)
	return id, bad0|bad1|bad2|bad3 == 0
}

// aroundDash returns the eight digits of "xxxx-xxxx", little endian.
func aroundDash(b []byte) uint64 {
	return uint64(binary.LittleEndian.Uint32(b)) | uint64(binary.LittleEndian.Uint32(b[5:]))<<32
}

// packDigits decodes eight lower-case hexadecimal digits into four bytes, all at once. text and
// packed are little endian. bad is nonzero if any character is invalid.
func packDigits(text uint64) (packed, bad uint64) {
	const ones = 0x0101010101010101
	letters := text >> 6 & ones            // 1 where a letter may be
	values := text&(0x0f*ones) + 9*letters // the digits' values, if valid
	above := (values + 6*ones) >> 4 & ones // 1 where a value is above 9
	// A character is valid if its value is below 16 and encodes back to that character.
	bad = values&(0xf0*ones) | text ^ (values + '0'*ones + 0x27*above)
	bytes := (values<<4 | values>>8) & 0x00ff00ff00ff00ff
	bytes = (bytes | bytes>>8) & 0x0000ffff0000ffff
	return bytes&0xffff | bytes>>16&0xffff0000, bad
}
