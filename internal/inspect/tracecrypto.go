package inspect

import (
	"queend/internal/disk/codec"
	"queend/segment"
)

// In a trace of an encrypted queue, the data is an envelope, the event type is encryptedEventType,
// and the only name is an envelope of the real event type and names, each length-prefixed. Its
// message has the encryption flag. The layout is unchanged, so a broker without the key can list
// it.
const encryptedEventType = "encrypted"

// protectTrace encrypts the client's content in tr if its queue encrypts.
func (svc *Telemetry) protectTrace(encrypts bool, tr *Trace) (encrypted bool, err error) {
	if !encrypts || svc.engine.Keys.AllowsPlaintext() {
		return false, nil
	}
	var e codec.Encoder
	e.Text(tr.EventType)
	for _, name := range tr.Names {
		e.Text(name)
	}
	labels, err := svc.engine.Keys.Encrypt(e.Buf)
	if err != nil {
		return false, err
	}
	tr.EventType, tr.Names = encryptedEventType, []string{string(labels)}
	tr.Data, err = svc.engine.Keys.Encrypt(tr.Data)
	return true, err
}

// traceOf decodes and decrypts a trace. Without the right key, the data stays an envelope and
// there are no names.
func (svc *Telemetry) traceOf(m *segment.Message) (Trace, error) {
	tr := Trace{ID: m.ID, At: m.Time}
	if err := DecodeTrace(&tr, m.Payload); err != nil || !m.Encrypted || len(tr.Names) != 1 {
		return tr, err
	}
	plain, decrypted := svc.engine.Keys.Decrypt([]byte(tr.Names[0]))
	tr.Names = nil
	if !decrypted {
		svc.engine.Keys.NoteUndecryptable("a trace")
		return tr, nil
	}
	d := codec.Decoder{Buf: plain}
	tr.EventType = d.Text()
	for len(d.Buf) > 0 && d.Err == nil {
		tr.Names = append(tr.Names, d.Text())
	}
	tr.Data, _ = svc.engine.Keys.Decrypt(tr.Data)
	return tr, d.Err
}
