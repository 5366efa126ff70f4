package deadletter

import (
	"queend"
	"queend/internal/codec"
)

// Body is the payload of a message in the internal partition. That message has the dead letter's
// id, and the original's transaction id, trace id, producer, headers and encryption flag.
//
//	| version u8 = 1 | message id 16 | retries | attempts | enqueued, microseconds
//	| error: length, bytes | payload as stored: the rest |
//
// In an encrypted queue the error is encrypted too. The original's position and group are in the
// state.DeadLettered event. Versions are on disk: add, never change.
type Body struct {
	id       queend.ID // of the original message
	Retries  int64
	Attempts int64
	Enqueued int64
	Text     string
	Payload  []byte
}

func (b *Body) encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 64+len(b.Text)+len(b.Payload))}
	e.Byte(bodyVersion)
	e.ID(b.id)
	e.Int(b.Retries)
	e.Int(b.Attempts)
	e.Int(b.Enqueued)
	e.Text(b.Text)
	return append(e.Buf, b.Payload...)
}

// Decode reads a body; its payload aliases raw.
func (b *Body) Decode(raw []byte) error {
	d := codec.Decoder{Buf: raw}
	if v := d.Byte(); d.Err == nil && v != bodyVersion {
		d.Fail("unknown version of a dead letter")
	}
	b.id = d.ID()
	b.Retries = d.Int()
	b.Attempts = d.Int()
	b.Enqueued = d.Int()
	b.Text = d.Text()
	b.Payload = d.Buf
	return d.Err
}

const bodyVersion = 1
