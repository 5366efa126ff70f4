package data

import (
	"encoding/binary"
	"errors"
	"fmt"
)

var errShort = errors.New("it ends before the length that it declares")

// reader consumes bytes. A read beyond their end sets short and returns zero or nil, so that a caller can
// check once after several reads.
type reader struct {
	rest  []byte
	short bool
}

func (r *reader) take(n uint64) []byte {
	if r.short || n > uint64(len(r.rest)) {
		r.short = true
		return nil
	}
	taken := r.rest[:n:n]
	r.rest = r.rest[n:]
	return taken
}

func (r *reader) u8() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) u16() uint64 {
	if b := r.take(2); b != nil {
		return uint64(binary.LittleEndian.Uint16(b))
	}
	return 0
}

func (r *reader) u32() uint64 {
	if b := r.take(4); b != nil {
		return uint64(binary.LittleEndian.Uint32(b))
	}
	return 0
}

func (r *reader) s16() []byte { return r.take(r.u16()) }
func (r *reader) s32() []byte { return r.take(r.u32()) }

// leftOver returns the error for the unread bytes, which follow what should have been the end.
func (r *reader) leftOver(end string) error {
	if len(r.rest) == 1 {
		return errors.New("1 byte follows " + end)
	}
	return fmt.Errorf("%d bytes follow %s", len(r.rest), end)
}
