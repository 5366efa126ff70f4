// Package binaryform writes the binary forms of a push and a transaction for tests. It follows
// docs/rules/binary-rules.md, and shares no code with the broker's decoder.
package binaryform

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// The flags of a body.
const (
	Zstd = 1 << iota
	Counts
	IDs
	Framed
)

// Message is an item to push. Only a frame has room for ID and Headers.
type Message struct {
	Queue, Partition string
	TxnID, Payload   string
	ID               [16]byte
	Headers          map[string]string
}

// Push returns the body of a push.
func Push(flags byte, messages ...Message) string {
	groups := appendGroups(nil, flags, messages)
	if flags&Zstd != 0 {
		return "QPB1" + string(flags) + U32(len(groups)) + Compress(string(groups))
	}
	return "QPB1" + string(flags) + string(groups)
}

// Transaction returns the body of a transaction.
func Transaction(flags byte, head string, messages ...Message) string {
	return "QTB1" + string(flags) + S32(head) + string(appendGroups(nil, Framed, messages))
}

// appendGroups puts neighbouring messages of one partition into one group.
func appendGroups(dst []byte, flags byte, messages []Message) []byte {
	at, groups := len(dst), uint32(0)
	dst = append(dst, U32(0)...)
	for ; len(messages) > 0; groups++ {
		first, n := messages[0], 1
		for n < len(messages) && messages[n].Queue == first.Queue && messages[n].Partition == first.Partition {
			n++
		}
		dst = append(dst, S16(first.Queue)+S16(first.Partition)+U32(n)...)
		dst = appendMessages(dst, flags, messages[:n])
		messages = messages[n:]
	}
	binary.LittleEndian.PutUint32(dst[at:], groups)
	return dst
}

func appendMessages(dst []byte, flags byte, messages []Message) []byte {
	if flags&Framed != 0 {
		var frames []byte
		for _, m := range messages {
			frames = append(frames, Frame(m)...)
		}
		return append(dst, S32(Compress(string(frames)))...)
	}
	for _, m := range messages {
		if flags&IDs != 0 {
			dst = append(append(dst, U16(len(m.TxnID))...), m.TxnID...)
		}
		dst = append(append(dst, U32(len(m.Payload))...), m.Payload...)
	}
	return dst
}

// Frame returns the frame of a message.
func Frame(m Message) string {
	if len(m.Headers) == 0 {
		return S32("\x00" + string(m.ID[:]) + S16(m.TxnID) + m.Payload)
	}
	headers := U16(len(m.Headers))
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		headers += Header(name, m.Headers[name])
	}
	return S32("\x08" + string(m.ID[:]) + S16(m.TxnID) + S16(headers) + m.Payload)
}

// The functions below write the parts of a body, for tests that need a wrong one.

func Header(name, value string) string { return string([]byte{byte(len(name))}) + name + S16(value) }
func U16(n int) string                 { return string(binary.LittleEndian.AppendUint16(nil, uint16(n))) }
func U32(n int) string                 { return string(binary.LittleEndian.AppendUint32(nil, uint32(n))) }
func S16(text string) string           { return U16(len(text)) + text }
func S32(text string) string           { return U32(len(text)) + text }

// OneGroup returns a push with one framed group for a queue, which claims to have n messages.
func OneGroup(queue string, n int, compressed string) string {
	return "QPB1\x08" + U32(1) + S16(queue) + S16("") + U32(n) + S32(compressed)
}

// Compress returns one zstd frame that declares its size.
func Compress(text string) string { return string(encoder().EncodeAll([]byte(text), nil)) }

var encoder = sync.OnceValue(func() *zstd.Encoder {
	e, err := zstd.NewWriter(nil, zstd.WithSingleSegment(true), zstd.WithZeroFrames(true), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		panic(err)
	}
	return e
})
