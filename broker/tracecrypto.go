package broker

import "queend/segment"

// The trace of a message in an encrypted queue is stored with its data as an
// envelope, with encryptedEventType as its event type, and with a single name: the
// envelope of the true event type and names, each after its length. Its message has
// the encryption flag. The layout is that of any other trace, so a broker
// without the key can still list it.
const encryptedEventType = "encrypted"

// protectTrace replaces the parts of a trace that hold the client's content by
// their stored form, if the queue of its message encrypts.
func (svc *telemetryService) protectTrace(encrypts bool, tr *Trace) (encrypted bool, err error) {
	if !encrypts || svc.keys.allowsPlaintext() {
		return false, nil
	}
	var e encoder
	e.text(tr.EventType)
	for _, name := range tr.Names {
		e.text(name)
	}
	labels, err := svc.keys.encryptPayload(e.buf)
	if err != nil {
		return false, err
	}
	tr.EventType, tr.Names = encryptedEventType, []string{string(labels)}
	tr.Data, err = svc.keys.encryptPayload(tr.Data)
	return true, err
}

// traceOf decodes a stored trace and decrypts it. One that no key opens keeps
// the envelope as its data, and has no names.
func (svc *telemetryService) traceOf(m *segment.Message) (Trace, error) {
	tr := Trace{ID: m.ID, At: m.Time}
	if err := decodeTrace(&tr, m.Payload); err != nil || !m.Encrypted || len(tr.Names) != 1 {
		return tr, err
	}
	plain, decrypted := svc.keys.decryptPayload([]byte(tr.Names[0]))
	tr.Names = nil
	if !decrypted {
		svc.keys.noteUndecryptable("a trace")
		return tr, nil
	}
	d := decoder{buf: plain}
	tr.EventType = d.text()
	for len(d.buf) > 0 && d.err == nil {
		tr.Names = append(tr.Names, d.text())
	}
	tr.Data, _ = svc.keys.decryptPayload(tr.Data)
	return tr, d.err
}
