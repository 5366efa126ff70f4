package codec

import (
	"queend"
	"queend/segment"
)

// A message in a pushed event or a spool record:
//
//	| flags u8 | id 16 | [txn: length, bytes] | [trace 16] | [producer: length, bytes]
//	| [headers: length, bytes] | [options: priority u8, lifetime] | payload: length, bytes |
//
// A part in brackets is present if its flag is set. Without flagTxn, the transaction id is the
// text of the message id. Flags are stored on disk, so never reuse one.
const (
	flagTxn byte = 1 << iota
	flagTrace
	flagProducer
	flagHeaders
	flagEncrypted
	flagOptions // since data format 5
)

// OptionsBytes bounds the encoded size of the options of a message, which are its priority and its lifetime.
const OptionsBytes = 6

// HasOptions reports whether a message has a priority or a lifetime.
func HasOptions(m *segment.Message) bool { return m.Priority != 0 || m.TTLSeconds != 0 }

// NextHasOptions is HasOptions for the next message of a decoder.
func NextHasOptions(d *Decoder) bool { return len(d.Buf) > 0 && d.Buf[0]&flagOptions != 0 }

// AppendMessage encodes m without its offset and time.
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
	if HasOptions(m) {
		flags |= flagOptions
		e.Byte(m.Priority)
		e.Uint(uint64(m.TTLSeconds))
	}
	if m.Encrypted {
		flags |= flagEncrypted
	}
	e.bytes(m.Payload)
	e.Buf[at] = flags
}

// MessageBytes returns how much AppendMessage appends, counting options as OptionsBytes.
func MessageBytes(m *segment.Message) int {
	n := MessageHead + FramedBytes(m.Payload)
	if !isDefaultTxn(m.ID, m.TxnID) {
		n += FramedBytes(m.TxnID)
	}
	if !m.TraceID.IsZero() {
		n += len(m.TraceID)
	}
	if m.HasProducer {
		n += FramedBytes(m.Producer)
	}
	if m.Headers != nil {
		n += FramedBytes(m.Headers)
	}
	if HasOptions(m) {
		n += OptionsBytes
	}
	return n
}

// isDefaultTxn reports whether txn is the text of id.
func isDefaultTxn(id queend.ID, txn []byte) bool {
	if len(txn) != 36 || txn[35] != "0123456789abcdef"[id[15]&15] {
		return false // rules out most client ids without formatting id
	}
	var text [36]byte
	return string(id.Append(text[:0])) == string(txn)
}

// ReadMessage decodes a message. Its slices alias the input, except for a default transaction id.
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
	if flags&flagOptions != 0 {
		m.Priority, m.TTLSeconds = d.Byte(), uint32(d.Uint())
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
	ReadOptions(d)
	return d.Since(before)
}

// ReadOptions returns the options of the next message and moves past it.
func ReadOptions(d *Decoder) (priority uint8, ttlSeconds uint32) {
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
	if flags&flagOptions != 0 {
		priority, ttlSeconds = d.Byte(), uint32(d.Uint())
	}
	d.bytes()
	return priority, ttlSeconds
}

// shortMessageSize returns the size of the next message if it has only a transaction id below 128 bytes and a
// payload below 16 KiB, and else 0. Such messages make the fullest records, and applying a record scans them twice
// under the lock.
func shortMessageSize(raw []byte) int {
	n := MessageHead
	if len(raw) <= n || raw[0]&^flagTxn != 0 {
		return 0
	}
	if raw[0] == flagTxn {
		if raw[n] >= 0x80 {
			return 0
		}
		n += 1 + int(raw[n])
	}
	switch {
	case n+1 >= len(raw):
		return 0
	case raw[n] < 0x80:
		n += 1 + int(raw[n])
	case raw[n+1] < 0x80:
		n += 2 + int(raw[n]&0x7f) + int(raw[n+1])<<7
	default:
		return 0
	}
	if n > len(raw) {
		return 0
	}
	return n
}

// MessageHead is the size of the flags and id.
const MessageHead = 1 + len(queend.ID{})

// TxnOf returns the transaction id of a result of SkipMessage. A default id is appended to buf.
func TxnOf(raw, buf []byte) []byte {
	if raw[0]&flagTxn == 0 {
		return queend.ID(raw[1:MessageHead]).Append(buf)
	}
	d := Decoder{Buf: raw[MessageHead:]}
	return d.bytes()
}
