package state

import (
	"bytes"
	"encoding/binary"
	"testing"

	"queend/internal/disk/codec"
)

// FuzzEvent decodes records as boot reads them: an error or events that
// encode to the same bytes again, never a panic.
func FuzzEvent(f *testing.F) {
	for _, ev := range exampleEvents() {
		f.Add(append(binary.LittleEndian.AppendUint64(nil, 7), encodeEvent(ev)...))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		var again codec.Encoder
		timestamp, err := DecodeRecord(raw, func(ev Event) { ev.encode(&again) })
		if err != nil {
			return
		}
		// Numbers may be written longer than need be: what is encoded is the
		// short form, and that must stay as it is.
		short := append(binary.LittleEndian.AppendUint64(nil, uint64(timestamp)), again.Buf...)
		var third codec.Encoder
		if _, err := DecodeRecord(short, func(ev Event) { ev.encode(&third) }); err != nil {
			t.Fatalf("what was encoded does not decode: %v", err)
		}
		if !bytes.Equal(again.Buf, third.Buf) {
			t.Fatalf("%x encodes to %x", again.Buf, third.Buf)
		}
	})
}
