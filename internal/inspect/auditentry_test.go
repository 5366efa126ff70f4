package inspect

import (
	"encoding/hex"
	"reflect"
	"testing"

	"queend/segment"
)

var sampleAuditEntry = AuditEntry{Action: "a", Address: "b", Request: "c", Subject: new("d"), Queue: new(""), Uncertain: true, Details: []byte("{}")}

func TestTheBytesOfAnAuditEntryNeverChange(t *testing.T) {
	if got := hex.EncodeToString(sampleAuditEntry.encode()); got != "0101016101620163010164010000007b7d" {
		t.Error(got)
	}
}

func FuzzDecodeAudit(f *testing.F) {
	f.Add(sampleAuditEntry.encode())
	f.Fuzz(func(t *testing.T, payload []byte) {
		first, err := decodeAudit(&segment.Message{Payload: payload})
		if err != nil {
			return
		}
		if second, err := decodeAudit(&segment.Message{Payload: first.encode()}); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v came back as %+v, %v", first, second, err)
		}
	})
}
