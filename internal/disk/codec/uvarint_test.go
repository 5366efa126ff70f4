package codec

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
)

// The inputs have every pattern of continuation bits and every length, so some are truncated, padded or too large.
func TestNumbersAreReadAsByTheStandardLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var buf [11]byte
	for pattern := range 16 << len(buf) {
		for i := range buf {
			buf[i] = byte(pattern>>i)<<7 | []byte{0, 1, 0x7f, byte(r.IntN(0x80))}[r.IntN(4)]
		}
		for size := range len(buf) + 1 {
			want, wantSize := binary.Uvarint(buf[:size])
			if got, n := uvarint(buf[:size]); got != want || n != wantSize {
				t.Fatalf("%x is %d in %d bytes, want %d in %d", buf[:size], got, n, want, wantSize)
			}
			signed, _ := binary.Varint(buf[:size])
			d := Decoder{Buf: buf[:size]}
			if got := d.Int(); got != signed || (d.Err == nil) != (wantSize > 0) {
				t.Fatalf("%x is %d (error: %v), want %d", buf[:size], got, d.Err, signed)
			}
		}
	}
}
