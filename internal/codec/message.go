package codec

import (
	"queend"
	"queend/segment"
)

// A message inside a pushed event:
//
//	| flags u8 | id 16 | [txn: length, bytes] | [trace 16] | [producer: length, bytes]
//	| [headers: length, bytes] | payload: length, bytes |
//
// A part in brackets is there when its flag is set; without flagTxn the
// transaction id is the text of the message id. Flags are on disk: add, never
// reuse.
const (
	flagTxn byte = 1 << iota
	flagTrace
	flagProducer
	flagHeaders
	flagEncrypted
)

// AppendMessage encodes everything of m but offset and time.
func AppendMessage(e *Encoder, m *segment.Message) {
	at := len(e.Buf)
	e.Byte(0)
	e.ID(m.ID)
	var flags byte
	if !isDefaultTxn(m.ID, m.TxnID) {
		flags |= flagTxn
		e.bytes(m.TxnID)
	}
	if !m.TraceID.IsZero() {
		flags |= flagTrace
		e.ID(m.TraceID)
	}
	if m.HasProducer {
		flags |= flagProducer
		e.bytes(m.Producer)
	}
	if m.Headers != nil {
		flags |= flagHeaders
		e.bytes(m.Headers)
	}
	if m.Encrypted {
		flags |= flagEncrypted
	}
	e.bytes(m.Payload)
	e.Buf[at] = flags
}

// isMinted reports whether a transaction id is the text of its message id.
func isDefaultTxn(id queend.ID, txn []byte) bool {
	if len(txn) != 36 || txn[35] != "0123456789abcdef"[id[15]&15] {
		return false // as most ids of clients, without writing the text
	}
	var text [36]byte
	return string(id.Append(text[:0])) == string(txn)
}

// ReadMessage decodes one message. Its slices alias the record, but for a
// transaction id made from the message id.
func ReadMessage(d *Decoder, m *segment.Message) {
	flags := d.Byte()
	m.ID = d.ID()
	if flags&flagTxn != 0 {
		m.TxnID = d.bytes()
	} else {
		m.TxnID = m.ID.Append(nil)
	}
	if flags&flagTrace != 0 {
		m.TraceID = d.ID()
	}
	if m.HasProducer = flags&flagProducer != 0; m.HasProducer {
		m.Producer = d.bytes()
	}
	if flags&flagHeaders != 0 {
		m.Headers = d.bytes()
	}
	m.Encrypted = flags&flagEncrypted != 0
	m.Payload = d.bytes()
}

// SkipMessage returns the encoding of the next message and moves past it.
func SkipMessage(d *Decoder) []byte {
	before := d.Buf
	if n := shortMessageSize(before); n > 0 {
		d.Buf = before[n:]
		return before[:n:n]
	}
	flags := d.Byte()
	d.ID()
	if flags&flagTxn != 0 {
		d.bytes()
	}
	if flags&flagTrace != 0 {
		d.ID()
	}
	if flags&flagProducer != 0 {
		d.bytes()
	}
	if flags&flagHeaders != 0 {
		d.bytes()
	}
	d.bytes()
	return d.Since(before)
}

// shortMessageSize is the size of the message that raw begins with, if that has only an id
// and a payload with lengths of one byte; else 0. A record has the most messages when they
// are like that, and applying it passes over them twice under the lock.
func shortMessageSize(raw []byte) int {
	n := MessageHead
	if len(raw) <= n || raw[0]&^flagTxn != 0 || raw[n] >= 0x80 {
		return 0
	}
	if raw[0] == flagTxn {
		if n += 1 + int(raw[n]); len(raw) <= n || raw[n] >= 0x80 {
			return 0
		}
	}
	if n += 1 + int(raw[n]); n > len(raw) {
		return 0
	}
	return n
}

// MessageHead is the bytes of flags and id.
const MessageHead = 1 + len(queend.ID{})

// TxnOf returns the transaction id of a message that SkipMessage has returned. One
// that is made from the message id is appended to room.
func TxnOf(raw, buf []byte) []byte {
	if raw[0]&flagTxn == 0 {
		return queend.ID(raw[1:MessageHead]).Append(buf)
	}
	d := Decoder{Buf: raw[MessageHead:]}
	return d.bytes()
}
