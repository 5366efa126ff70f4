package deadletter

import (
	"queend"
	"queend/internal/disk/codec"
)

// Body is the payload of a message in the internal partition. That message has the dead letter's
// id, and the original's transaction id, trace id, producer, headers, priority and encryption flag.
//
//	| version u8 | message id 16 | retries | attempts | enqueued, microseconds
//	| error: length, bytes | in version 2, last error: length, bytes | payload as stored: the rest |
//
// In an encrypted queue the errors are encrypted too. The original's position and group are in the
// state.DeadLettered event. Versions are on disk: add, never change. Version 1 is only read.
type Body struct {
	id        queend.ID // of the original message
	Retries   int64
	Attempts  int64
	Enqueued  int64
	Text      string
	LastError string
	Payload   []byte
}

func (b *Body) encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 64+len(b.Text)+len(b.LastError)+len(b.Payload))}
	e.Byte(bodyWithLastError)
	e.ID(b.id)
	e.Int(b.Retries)
	e.Int(b.Attempts)
	e.Int(b.Enqueued)
	e.Text(b.Text)
	e.Text(b.LastError)
	return append(e.Buf, b.Payload...)
}

// Decode reads a body; its payload aliases raw.
func (b *Body) Decode(raw []byte) error {
	d := codec.Decoder{Buf: raw}
	version := d.Byte()
	if d.Err == nil && version != plainBody && version != bodyWithLastError {
		d.Fail("unknown version of a dead letter")
	}
	b.id = d.ID()
	b.Retries = d.Int()
	b.Attempts = d.Int()
	b.Enqueued = d.Int()
	b.Text = d.Text()
	if version == bodyWithLastError {
		b.LastError = d.Text()
	}
	b.Payload = d.Buf
	return d.Err
}

// The versions of a body.
const (
	plainBody byte = iota + 1
	bodyWithLastError
)
