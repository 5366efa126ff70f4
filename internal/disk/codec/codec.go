// Package codec is the binary encoding of values and messages in records, checkpoints and the
// spool.
package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"queend"
)

// ErrDamagedRecord is wrapped by every error of the decoder.
var ErrDamagedRecord = errors.New("damaged record")

// Encoder appends values to Buf. Integers are varints (zigzag if signed), and strings are
// length-prefixed.
type Encoder struct{ Buf []byte }

func (e *Encoder) Byte(v byte)            { e.Buf = append(e.Buf, v) }
func (e *Encoder) Uint(v uint64)          { e.Buf = binary.AppendUvarint(e.Buf, v) }
func (e *Encoder) Int(v int64)            { e.Buf = binary.AppendVarint(e.Buf, v) }
func (e *Encoder) ID(v queend.ID)         { e.Buf = append(e.Buf, v[:]...) }
func (e *Encoder) Fixed64(v uint64)       { e.Buf = binary.LittleEndian.AppendUint64(e.Buf, v) }
func (e *Encoder) Offset(v queend.Offset) { e.Int(int64(v)) }

// Grow reserves capacity for n more bytes.
func (e *Encoder) Grow(n int) { e.Buf = slices.Grow(e.Buf, n) }

func (e *Encoder) bytes(v []byte) {
	e.Uint(uint64(len(v)))
	e.Buf = append(e.Buf, v...)
}

// UintBytes is the encoded size of v.
func UintBytes(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// FramedBytes is the size of v with its length prefix.
func FramedBytes(v []byte) int { return UintBytes(uint64(len(v))) + len(v) }

func (e *Encoder) Text(v string) {
	e.Uint(uint64(len(v)))
	e.Buf = append(e.Buf, v...)
}

func (e *Encoder) Bool(v bool) {
	if v {
		e.Byte(1)
	} else {
		e.Byte(0)
	}
}

// Decoder reads what Encoder wrote. After the first error, which Err keeps, every read returns
// zero. Returned slices alias the input.
type Decoder struct {
	Buf []byte
	Err error
}

func (d *Decoder) Fail(what string) {
	if d.Err == nil {
		d.Err = fmt.Errorf("%w: %s", ErrDamagedRecord, what)
	}
	d.Buf = nil
}

func (d *Decoder) Byte() byte {
	if len(d.Buf) < 1 {
		d.Fail("ends inside a byte")
		return 0
	}
	v := d.Buf[0]
	d.Buf = d.Buf[1:]
	return v
}

func (d *Decoder) Bool() bool { return d.Byte() != 0 }

func (d *Decoder) Uint() uint64 {
	if buf := d.Buf; len(buf) > 0 && buf[0] < 0x80 { // most numbers
		d.Buf = buf[1:]
		return uint64(buf[0])
	}
	v, n := uvarint(d.Buf)
	if n <= 0 {
		d.Fail("bad number")
		return 0
	}
	d.Buf = d.Buf[n:]
	return v
}

// uvarint is binary.Uvarint. It reads up to eight bytes at once, which is the size of a timestamp.
func uvarint(buf []byte) (v uint64, n int) {
	if len(buf) < 8 {
		return binary.Uvarint(buf)
	}
	v = binary.LittleEndian.Uint64(buf)
	lastBytes := ^v & 0x8080808080808080
	if lastBytes == 0 {
		return binary.Uvarint(buf)
	}
	v &= lastBytes ^ (lastBytes - 1)
	// These steps close the gaps between groups of 7, 14 and 28 bits.
	v = v&0x007f007f007f007f | v&0x7f007f007f007f00>>1
	v = v&0x00003fff00003fff | v&0x3fff00003fff0000>>2
	v = v&0x000000000fffffff | v&0x0fffffff00000000>>4
	return v, bits.TrailingZeros64(lastBytes)/8 + 1
}

func (d *Decoder) Int() int64 {
	v := d.Uint()
	return int64(v>>1) ^ -int64(v&1)
}

func (d *Decoder) Offset() queend.Offset { return queend.Offset(d.Int()) }

func (d *Decoder) Fixed64() uint64 {
	if len(d.Buf) < 8 {
		d.Fail("ends inside a number")
		return 0
	}
	v := binary.LittleEndian.Uint64(d.Buf)
	d.Buf = d.Buf[8:]
	return v
}

func (d *Decoder) ID() queend.ID {
	if len(d.Buf) < 16 {
		d.Fail("ends inside an id")
		return queend.ID{}
	}
	v := queend.ID(d.Buf[:16])
	d.Buf = d.Buf[16:]
	return v
}

func (d *Decoder) bytes() []byte {
	n := d.Uint()
	if n > uint64(len(d.Buf)) {
		d.Fail("a length runs past the end")
		return nil
	}
	v := d.Buf[:n:n]
	d.Buf = d.Buf[n:]
	return v
}

func (d *Decoder) Text() string { return string(d.bytes()) }

// Count reads a number of items of at least size bytes each. It checks that they fit, so that a
// damaged count cannot cause a huge allocation.
func (d *Decoder) Count(size int) int {
	n := d.Uint()
	if n > uint64(len(d.Buf)/size) {
		d.Fail("a count runs past the end")
		return 0
	}
	return int(n)
}

// Since returns the bytes read since Buf was before, or nil after an error.
func (d *Decoder) Since(before []byte) []byte {
	if d.Err != nil {
		return nil
	}
	n := len(before) - len(d.Buf)
	return before[:n:n]
}

// Entry appends fn's output with a 4-byte length prefix.
func (e *Encoder) Entry(fn func(*Encoder)) {
	at := len(e.Buf)
	e.Buf = append(e.Buf, 0, 0, 0, 0)
	fn(e)
	binary.LittleEndian.PutUint32(e.Buf[at:], uint32(len(e.Buf)-at-4))
}
