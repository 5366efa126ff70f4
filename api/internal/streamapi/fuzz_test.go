package streamapi

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"queend/api/internal/httpx"
)

// fuzzBodies runs a decoder, and fails if it accepts a body that is not JSON in UTF-8.
func fuzzBodies(f *testing.F, decode func(t *testing.T, body []byte) error, seeds ...string) {
	for _, seed := range append(seeds, ``, `[]`, `{}`, `{"a":1} x`) {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if decode(t, body) == nil && (!json.Valid(body) || !utf8.Valid(body)) {
			t.Fatalf("%q was taken for JSON", body)
		}
	})
}

func FuzzRegistrationBody(f *testing.F) {
	fuzzBodies(f, func(t *testing.T, body []byte) error {
		req, err := decodeRegistration(body, httpx.Place{})
		if err == nil && (req.Name == "" || req.Source == "" || req.ConfigHash == "") {
			t.Fatalf("%+v lacks a required field", req)
		}
		return err
	}, `{"name":"n","source_queue":"s","sink_queue":null,"config_hash":"h","reset":true}`)
}

func FuzzReadBody(f *testing.F) {
	fuzzBodies(f, func(_ *testing.T, body []byte) error {
		_, err := decodeRead(body, httpx.Place{})
		return err
	}, `{"query_id":"q","partition_id":"p","keys":["a",1,null],"key_prefix":"\u001f","ripe_at_or_before":1e999}`)
}

func FuzzCycleBody(f *testing.F) {
	fuzzBodies(f, func(t *testing.T, body []byte) error {
		c, err := decodeCycle(body, httpx.Place{})
		if err != nil {
			return err
		}
		for _, op := range c.Ops {
			if op.Value != nil && (!json.Valid(op.Value) || !utf8.ValidString(op.Key)) {
				t.Fatalf("%q = %q cannot be stored", op.Key, op.Value)
			}
		}
		for _, it := range c.Pushes {
			if it.Queue == "" || !json.Valid(it.Payload) {
				t.Fatalf("%+v is no message", it)
			}
		}
		if c.Ack != nil && c.Ack.Refused == "" && len(c.Ack.TxnID) == 0 {
			t.Fatal("the ack names no message")
		}
		return nil
	}, `{"query_id":"q","partition_id":"p","state_ops":[{"type":"upsert","key":"\ufffd","value":null},{"type":"delete"},{"key":1}]}`,
		`{"query_id":"q","partition_id":"p","push_items":[{"queue":"q","messageId":"","traceId":1},{}],"release_lease":false}`,
		`{"query_id":"q","partition_id":"p","state_ops":null,"ack":{"transactionId":"t","leaseId":1,"status":"dlq","count":1.5}}`)
}
