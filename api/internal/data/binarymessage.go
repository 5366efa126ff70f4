package data

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/queue/produce"
)

// frameHeaders is the only flag of a frame that a client may set.
const frameHeaders = 8

// payloadDepth is how many levels of a JSON push enclose a payload. They count here too, so that no
// message is stored that a JSON push could not store (T28).
const payloadDepth = 3

// message is an item or a frame, split into its fields.
type message struct {
	id      []byte // nil in a plain group
	txn     []byte
	headers []byte // nil for none
	payload []byte
}

func (d *decoder) readMessage(in *reader) (m message, err error) {
	if d.flags&flagFramed != 0 {
		return readFrame(reader{rest: in.s32()})
	}
	if d.flags&flagIDs != 0 {
		m.txn = in.s16()
	}
	m.payload = in.s32()
	if in.short {
		return m, errShort
	}
	return m, nil
}

func readFrame(in reader) (m message, err error) {
	flags := in.u8()
	if flags&^frameHeaders != 0 {
		return m, fmt.Errorf("it has the flags %d, but a client may set only 8", flags)
	}
	m.id, m.txn = in.take(uint64(len(queend.ID{}))), in.s16()
	if flags&frameHeaders != 0 {
		m.headers = in.s16()
	}
	if in.short {
		return m, errShort
	}
	m.payload = in.rest
	return m, nil
}

// appendHeaders appends the headers as a JSON object, or nothing if there are none.
func (m *message) appendHeaders(dst []byte) ([]byte, error) {
	if m.headers == nil {
		return dst, nil
	}
	in, separator := reader{rest: m.headers}, byte('{')
	count := in.u16()
	if count == 0 {
		return dst, errors.New("headers are announced but empty")
	}
	var before []byte
	for i := range count {
		name, value := in.take(uint64(in.u8())), in.s16()
		switch {
		case in.short:
			return dst, fmt.Errorf("headers: %w", errShort)
		case !utf8.Valid(name) || !utf8.Valid(value):
			return dst, errors.New("headers are not UTF-8")
		case i > 0 && bytes.Compare(before, name) >= 0:
			return dst, errors.New("headers must be sorted by name, and repeat none")
		}
		dst = httpx.AppendString(append(dst, separator), name)
		dst = httpx.AppendString(append(dst, ':'), value)
		before, separator = name, ','
	}
	if len(in.rest) > 0 {
		return dst, in.leftOver("the last header")
	}
	return append(dst, '}'), nil
}

// complete checks a message and puts it into an item, which has its names and headers already.
func (m *message) complete(it *produce.PushItem) error {
	if err := checkName("transactionId", m.txn); err != nil {
		return err
	}
	payload, err := jsonscan.Nested(m.payload, payloadDepth)
	if err != nil {
		return fmt.Errorf("payload is not one JSON value: %w", err)
	}
	if it.Headers != nil {
		if err := httpx.CheckHeaders(jsonscan.Value{Raw: it.Headers, Kind: jsonscan.Object}); err != nil {
			return fmt.Errorf("headers %w", err)
		}
	}
	it.TxnID, it.Payload = m.txn, payload.Raw
	if m.id == nil {
		return nil
	}
	id := queend.ID(m.id)
	if id.IsZero() {
		return errors.New("the message id is zero, which stands for an unknown message")
	}
	if len(it.TxnID) == 0 {
		it.TxnID = id.Append(nil) // the broker would do the same, but would take the id for a new one
	}
	produce.SetID(it, id)
	return nil
}
