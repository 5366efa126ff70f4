package broker

import "queend"

// A dead letter is a message of the queue's internal partition: message id =
// dead letter id, transaction id, trace id, producer, headers and the
// encryption flag as the original's, and as payload what else has to be kept:
//
//	| version u8 = 1 | message id 16 | retries | attempts | enqueued, microseconds
//	| error: length, bytes | payload as stored: the rest |
//
// In an encrypted queue the error is an envelope too (see encryptText).
// Where the original was and whose dead letter it is stands in the event
// deadLettered. Versions are on disk: add, never change.
type deadLetterBody struct {
	id       queend.ID // of the original message
	retries  int64
	attempts int64
	enqueued int64
	text     string
	payload  []byte
}

func (l *deadLetterBody) encode() []byte {
	e := encoder{buf: make([]byte, 0, 64+len(l.text)+len(l.payload))}
	e.byte(bodyVersion)
	e.id(l.id)
	e.int(l.retries)
	e.int(l.attempts)
	e.int(l.enqueued)
	e.text(l.text)
	return append(e.buf, l.payload...)
}

// decode reads a body; its payload aliases raw.
func (l *deadLetterBody) decode(raw []byte) error {
	d := decoder{buf: raw}
	if v := d.byte(); d.err == nil && v != bodyVersion {
		d.fail("unknown version of a dead letter")
	}
	l.id = d.id()
	l.retries = d.int()
	l.attempts = d.int()
	l.enqueued = d.int()
	l.text = d.text()
	l.payload = d.buf
	return d.err
}

const bodyVersion = 1
