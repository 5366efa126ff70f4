package telemetry

import (
	"queend/internal/codec"
	"queend/segment"
)

// The trace of a message in an encrypted queue is stored with its data as an
// envelope, with encryptedEventType as its event type, and with a single name: the
// envelope of the true event type and names, each after its length. Its message has
// the encryption flag. The layout is that of any other trace, so a broker
// without the key can still list it.
const encryptedEventType = "encrypted"

// protectTrace replaces the parts of a trace that hold the client's content by
// their stored form, if the queue of its message encrypts.
func (svc *Service) protectTrace(encrypts bool, tr *Trace) (encrypted bool, err error) {
	if !encrypts || svc.Keys.AllowsPlaintext() {
		return false, nil
	}
	var e codec.Encoder
	e.Text(tr.EventType)
	for _, name := range tr.Names {
		e.Text(name)
	}
	labels, err := svc.Keys.Encrypt(e.Buf)
	if err != nil {
		return false, err
	}
	tr.EventType, tr.Names = encryptedEventType, []string{string(labels)}
	tr.Data, err = svc.Keys.Encrypt(tr.Data)
	return true, err
}

// traceOf decodes a stored trace and decrypts it. One that no key opens keeps
// the envelope as its data, and has no names.
func (svc *Service) traceOf(m *segment.Message) (Trace, error) {
	tr := Trace{ID: m.ID, At: m.Time}
	if err := DecodeTrace(&tr, m.Payload); err != nil || !m.Encrypted || len(tr.Names) != 1 {
		return tr, err
	}
	plain, decrypted := svc.Keys.Decrypt([]byte(tr.Names[0]))
	tr.Names = nil
	if !decrypted {
		svc.Keys.NoteUndecryptable("a trace")
		return tr, nil
	}
	d := codec.Decoder{Buf: plain}
	tr.EventType = d.Text()
	for len(d.Buf) > 0 && d.Err == nil {
		tr.Names = append(tr.Names, d.Text())
	}
	tr.Data, _ = svc.Keys.Decrypt(tr.Data)
	return tr, d.Err
}
