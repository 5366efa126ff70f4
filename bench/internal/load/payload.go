package load

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
)

// Sizes of a payload, in bytes.
const (
	PayloadBytes    = 256 // unless the row sets another size
	MinPayloadBytes = 224
	MaxPayloadBytes = 512 << 10
)

// Slot identifies a message by its partition and its sequence number there, counted from 0. A
// partition maps to whatever the measured system offers: a partition, a stream or a subject.
// Only one producer writes it at a time.
type Slot struct {
	Partition uint32
	Seq       uint32
}

// The payload is an order event in JSON. Four values differ between messages: the partition,
// "seq", "at" (when the message was due, in nanoseconds since the start of the run) and
// "token". The token is derived from the slot and keeps payloads from being fully compressible.
var (
	PayloadText   = makePayload(PayloadBytes)
	partitionHole = offsetAfter(`"lane":"`)
	seqHole       = offsetAfter(`"seq":"`)
	atHole        = offsetAfter(`"at":"`)
	tokenHole     = offsetAfter(`"token":"`)
)

const (
	PartitionDigits = 7 // in a name
	laneDigits      = 8 // of the partition in a payload
	seqDigits       = 10
	atDigits        = 16 // hexadecimal
	tokenDigits     = 64 // hexadecimal
)

// makePayload returns the template of a payload. One that is smaller than usual has a single
// order line.
func makePayload(size int) []byte {
	lines := `{"sku":"A-1009","count":2}`
	if size >= PayloadBytes {
		lines += `,{"sku":"B-77","count":1}`
	}
	zeros := func(n int) string { return strings.Repeat("0", n) }
	text := `{"event":"order.placed","lane":"` + zeros(laneDigits) +
		`","seq":"` + zeros(seqDigits) + `","at":"` + zeros(atDigits) +
		`","token":"` + zeros(tokenDigits) + `","currency":"EUR","lines":[` + lines + `],"note":"`
	return []byte(text + strings.Repeat("x", size-len(text)-2) + `"}`)
}

// offsetAfter returns the offset in a payload of the value that follows key.
func offsetAfter(key string) int { return bytes.Index(PayloadText, []byte(key)) + len(key) }

// FillPayload writes the variable parts of a payload into dst, which holds a copy of the
// template and nothing else.
func FillPayload(dst []byte, s Slot, at int64) {
	PutDecimal(dst[partitionHole:partitionHole+laneDigits], s.Partition)
	PutDecimal(dst[seqHole:seqHole+seqDigits], s.Seq)
	putHex(dst[atHole:atHole+atDigits], uint64(at))
	for i := range tokenDigits / 16 {
		putHex(dst[tokenHole+16*i:tokenHole+16*i+16], token(s, uint64(i)))
	}
	if len(dst) > PayloadBytes {
		note := dst[PayloadBytes-2 : len(dst)-2]
		copy(note, noise()[token(s, 102)%(noiseBytes-MaxPayloadBytes):])
	}
}

// noiseBytes is far more than a compressor looks back, so it rarely sees the same text twice.
const noiseBytes = 64 << 20

// noise returns random hexadecimal digits. A large payload is padded with a part of them that
// depends on its slot, because constant padding would compress to nothing.
var noise = sync.OnceValue(func() []byte {
	text := make([]byte, noiseBytes)
	for i := 0; i < len(text); i += 16 {
		putHex(text[i:i+16], mix(uint64(i)))
	}
	return text
})

// NewPayload allocates a payload, for client libraries that keep the slice.
func NewPayload(s Slot, at int64) []byte {
	data := make([]byte, PayloadBytes)
	copy(data, PayloadText)
	FillPayload(data, s, at)
	return data
}

// token is the i-th word of the token of a message.
func token(s Slot, i uint64) uint64 {
	return mix(uint64(s.Partition)<<32 | uint64(s.Seq) + i*0x9e3779b97f4a7c15)
}

// mix scatters v over all 64 bits: the finalizer of splitmix64.
func mix(v uint64) uint64 {
	v += 0x9e3779b97f4a7c15
	v = (v ^ v>>30) * 0xbf58476d1ce4e5b9
	v = (v ^ v>>27) * 0x94d049bb133111eb
	return v ^ v>>31
}

var errPayload = errors.New("a payload is not the one that was pushed")

// PayloadReader checks payloads of one size. It is not safe for concurrent use.
type PayloadReader struct{ want []byte }

// NewPayloadReader returns a reader for the payloads of a load.
func NewPayloadReader(s Shape) PayloadReader { return PayloadReader{s.PayloadTemplate()} }

// Read parses a payload and checks that every byte is as it was pushed.
func (r PayloadReader) Read(text []byte) (s Slot, at int64, err error) {
	if len(text) != len(r.want) {
		return s, 0, fmt.Errorf("%w: %d bytes: %.300s", errPayload, len(text), text)
	}
	partition, err1 := strconv.ParseUint(string(text[partitionHole:partitionHole+laneDigits]), 10, 32)
	seq, err2 := strconv.ParseUint(string(text[seqHole:seqHole+seqDigits]), 10, 32)
	due, err3 := strconv.ParseUint(string(text[atHole:atHole+atDigits]), 16, 63)
	if err := errors.Join(err1, err2, err3); err != nil {
		return s, 0, fmt.Errorf("%w: %w: %.300s", errPayload, err, text)
	}
	s = Slot{uint32(partition), uint32(seq)}
	FillPayload(r.want, s, int64(due))
	if !bytes.Equal(r.want, text) {
		return s, 0, fmt.Errorf("%w: %.300s", errPayload, text)
	}
	return s, int64(due), nil
}

// hexPairs holds the two hexadecimal digits of each byte. A message has more than a hundred
// such digits, and the load generator shares the CPU with the system it measures.
var hexPairs = func() (pairs [256][2]byte) {
	for i := range pairs {
		copy(pairs[i][:], fmt.Sprintf("%02x", i))
	}
	return pairs
}()

// putHex fills dst, whose length is even, with the lower hexadecimal digits of v.
func putHex(dst []byte, v uint64) {
	for i := len(dst) - 2; i >= 0; i -= 2 {
		pair := &hexPairs[byte(v)]
		dst[i], dst[i+1] = pair[0], pair[1]
		v >>= 8
	}
}

// PutDecimal fills dst with the lower decimal digits of v.
func PutDecimal(dst []byte, v uint32) {
	for i := len(dst) - 1; i >= 0; i-- {
		dst[i] = byte('0' + v%10)
		v /= 10
	}
}

// putUUID writes the 36 characters of a UUID given by its halves.
func putUUID(dst []byte, high, low uint64) {
	_ = dst[35]
	putHex(dst[0:8], high>>32)
	dst[8] = '-'
	putHex(dst[9:13], high>>16)
	dst[13] = '-'
	putHex(dst[14:18], high)
	dst[18] = '-'
	putHex(dst[19:23], low>>48)
	dst[23] = '-'
	putHex(dst[24:36], low)
}

const IdHole = "00000000-0000-7000-8000-000000000000"

// IDs derives the transaction ID of a message from its slot.
type IDs struct {
	// Random selects UUID version 4. The default is version 7, which clients generate and which
	// begins with a timestamp.
	Random bool
	// FixedMS is the base timestamp for version 7, which makes the ID of a message
	// reproducible. 0 uses the time of the push.
	FixedMS int64
}

// Put writes the id of a message that is pushed at nowMS.
func (k IDs) Put(dst []byte, s Slot, nowMS int64) {
	low := token(s, 100)>>2 | 1<<63
	if k.Random {
		putUUID(dst, token(s, 101)&^0xf000|0x4000, low)
		return
	}
	if k.FixedMS != 0 {
		nowMS = k.FixedMS + int64(s.Seq/100) // the timestamp advances by one per batch
	}
	putUUID(dst, uint64(nowMS)<<16|0x7000|uint64(s.Seq)&0xfff, low)
}
