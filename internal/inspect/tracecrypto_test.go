package inspect

import (
	"bytes"
	"errors"
	"testing"

	"queend/internal/engine"
	"queend/segment"
)

func FuzzEncryptedTrace(f *testing.F) {
	f.Add([]byte("\x04info\x01a"), []byte(`{"step":1}`))
	f.Add([]byte("\xff"), []byte{})
	e, err := engine.New(engine.Config{EncryptionKey: bytes.Repeat([]byte{1}, 32)})
	if err != nil {
		f.Fatal(err)
	}
	svc := &Telemetry{engine: e, state: e.State}
	f.Fuzz(func(t *testing.T, labels, data []byte) {
		labels, labelsErr := e.Keys.Encrypt(labels)
		encrypted, dataErr := e.Keys.Encrypt(data)
		if err := errors.Join(labelsErr, dataErr); err != nil {
			t.Fatal(err)
		}
		stored := Trace{EventType: encryptedEventType, Names: []string{string(labels)}, Data: encrypted}
		tr, err := svc.traceOf(&segment.Message{Encrypted: true, Payload: encodeTrace(&stored)})
		if err == nil && !bytes.Equal(tr.Data, data) {
			t.Errorf("data %q, want %q", tr.Data, data)
		}
	})
}
