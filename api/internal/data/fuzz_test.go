package data

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"
	"unicode/utf8"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
)

// valid is what the standard library takes for JSON text in UTF-8.
func valid(body []byte) bool { return json.Valid(body) && utf8.Valid(body) }

// payloadOf fails unless what an item carries verbatim is JSON.
func payloadOf(t *testing.T, item *produce.PushItem) {
	t.Helper()
	if !json.Valid(item.Payload) {
		t.Fatalf("payload %q is not JSON", item.Payload)
	}
	if item.Headers != nil && !json.Valid(item.Headers) {
		t.Fatalf("headers %q are not JSON", item.Headers)
	}
}

func FuzzPushBody(f *testing.F) {
	for _, seed := range []string{
		`{"items":[{"queue":"q","payload":{"n":1}}]}`, `{"items":[]}`, `{"items":null}`, `[]`, `{"items":[null]}`,
		`{"items":[{"queue":"a\u0026b","partition":"p","transactionId":"t","payload":null,"headers":{"h":"v"},"traceId":1}]}`,
		`{"items":[{"queue":"q","payload":1e400,"x":[[]]}],"y":{}}`,
		`{"items":[{"queue":"q","partition":"p","transactionId":"t","payload":{"a":["b\n",1]}}]}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		before := bytes.Clone(body)
		readBothWays(t, bytes.TrimPrefix(body, []byte(`{"items":[`)))
		items, err := decodePush(nil, &produce.PushItem{Queue: "q"}, body, httpx.Place{})
		if !bytes.Equal(before, body) {
			t.Fatal("the body was changed")
		}
		if err != nil {
			return
		}
		if !valid(body) {
			t.Fatalf("%q was taken for JSON", body)
		}
		for i := range items {
			payloadOf(t, &items[i])
		}
	})
}

func FuzzAckBody(f *testing.F) {
	for _, seed := range []string{
		`{"acknowledgments":[{"transactionId":"t","partitionId":"p","leaseId":null,"status":"failed","error":"e","delayMs":5}]}`,
		`{"consumerGroup":null,"acknowledgments":[{}, 1, {"transactionId":7,"partitionId":8}]}`, `{"acknowledgments":{}}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		_, items, err := decodeAckBatch(nil, body, httpx.Place{})
		if err != nil {
			return
		}
		if !valid(body) {
			t.Fatalf("%q was taken for JSON", body)
		}
		for _, it := range items {
			if it.Refused == "" && (it.TxnID == nil || it.Partition == "" || it.Signal < consume.Completed) {
				t.Fatalf("%+v is no ack", it)
			}
		}
	})
}

func FuzzTransactionBody(f *testing.F) {
	for _, seed := range []string{
		`{"operations":[{"type":"push","items":[{"queue":"q","data":1}]},{"type":"ack","transactionId":"t","partitionId":"p"}],"requiredLeases":["l"]}`,
		`{"operations":[{"type":"push","queue":"q","payload":{}}],"kv":[],"timers":null}`, `{"operations":[{"type":"x"}]}`,
		`{"operations":[],"kv":[{}]}`,
	} {
		f.Add([]byte(seed))
	}
	b, err := broker.Open(engine.Config{Dir: f.TempDir(), Now: func() int64 { return 1 }, Manual: true}) // for its limits
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() {
		if err := b.Close(context.Background()); err != nil {
			f.Error(err)
		}
	})
	f.Fuzz(func(t *testing.T, body []byte) {
		tx, err := decodeTransaction(body, httpx.Place{}, b)
		if err != nil {
			return
		}
		if !valid(body) {
			t.Fatalf("%q was taken for JSON", body)
		}
		for _, op := range tx.ops {
			if (op.Push == nil) == (op.Ack == nil) {
				t.Fatal("an operation is neither a push nor an ack")
			}
			if op.Push != nil {
				payloadOf(t, op.Push)
			}
		}
	})
}
