package data

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"queend"
	"queend/api/internal/httpx"
	"queend/client"
	"queend/internal/queue/produce"
	"queend/test/binaryform"
)

type anyMemory struct{}

func (anyMemory) HoldBytes(int) error { return nil }
func (anyMemory) HoldItems(int) error { return nil }

// quoted returns text as a JSON string, but keeps invalid UTF-8 as it is.
func quoted(text string) string {
	if !utf8.ValidString(text) {
		return `"` + "\xff" + `"`
	}
	return string(httpx.AppendString(nil, text))
}

// pushAsJSON returns the JSON push of a message.
func pushAsJSON(m binaryform.Message) []byte {
	var headers []string
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		headers = append(headers, quoted(name)+":"+quoted(m.Headers[name]))
	}
	item := `"queue":` + quoted(m.Queue) + `,"partition":` + quoted(m.Partition) + `,"transactionId":` + quoted(m.TxnID)
	if headers != nil {
		item += `,"headers":{` + strings.Join(headers, ",") + "}"
	}
	if !json.Valid([]byte(m.Payload)) { // it must not complete the text around it
		m.Payload = "?"
	}
	return []byte(`{"items":[{` + item + `,"payload":` + m.Payload + "}]}")
}

// FuzzBinaryPushAgainstJSON checks that each binary form accepts the messages that JSON accepts, as the same items.
func FuzzBinaryPushAgainstJSON(f *testing.F) {
	nested := func(levels int) string { return strings.Repeat("[", levels) + strings.Repeat("]", levels) }
	for _, payload := range []string{`{"a":[1,"é\n"]}`, " 1\n", "", " ", "1 2", `1,"x":2`, "\"\xff\"", "\ufeff1", `"\ud800"`, nested(509), nested(510)} {
		f.Add("q", "p", "t", payload, "v", uint8(0))
	}
	for _, name := range []string{"", "é\"\\\x7f", "a\x00", "\x1f", "\xed\xa0\x80"} {
		f.Add(name, "p", "t", "1", "v", uint8(1))
		f.Add("q", name, "t", "1", "v", uint8(1))
		f.Add("q", "p", name, "1", "v", uint8(1))
		f.Add("q", "p", "t", "1", name, uint8(1))
	}
	for _, more := range []int{0, 1} {
		f.Add("q", "p", "t", "1", "v", uint8(64+more))
		f.Add("q", "p", "t", "1", strings.Repeat("x", httpx.MaxHeaderBytes-len(`{"0":""}`)+more), uint8(1))
	}
	f.Fuzz(func(t *testing.T, queue, partition, txn, payload, value string, headers uint8) {
		if max(len(queue), len(partition), len(txn), 2+int(headers)*(6+len(value))) > 1<<16-1 {
			return // the binary forms cannot hold it
		}
		m := binaryform.Message{Queue: queue, Partition: partition, TxnID: txn, Payload: payload, ID: [16]byte{7}, Headers: map[string]string{}}
		for i := range headers {
			m.Headers[fmt.Sprint(i)] = value
		}
		for _, flags := range []byte{binaryform.Framed, binaryform.IDs, binaryform.IDs | binaryform.Zstd} {
			want, wantErr := decodePush(nil, &produce.PushItem{}, pushAsJSON(m), httpx.Place{})
			if wantErr == nil && flags == binaryform.Framed {
				produce.SetID(&want[0], m.ID)
				if txn == "" {
					want[0].TxnID = queend.ID(m.ID).Append(nil)
				}
			}
			got, err := decodeBinaryPush(nil, []byte(binaryform.Push(flags, m)), anyMemory{})
			if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got.Items, want) {
				t.Fatalf("flags %d give %+v, %v; JSON gives %+v, %v", flags, got.Items, err, want, wantErr)
			}
			m.Headers = nil // only a frame has them
		}
	})
}

// BenchmarkPushForms encodes and decodes a push of 100 orders in each form. "response" is what the Go client
// spends on the results, whatever the form.
func BenchmarkPushForms(b *testing.B) {
	var body struct {
		Items []client.Item `json:"items"`
	}
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	must(json.Unmarshal(orderBatch("ring twice"), &body))
	var messages []binaryform.Message
	for i, it := range body.Items {
		messages = append(messages, binaryform.Message{
			Queue: it.Queue, Partition: it.Partition, TxnID: it.TransactionID, Payload: string(it.Payload), ID: [16]byte{1, byte(i)},
		})
	}
	items := make([]produce.PushItem, len(messages))
	measure := func(name string, encode func() []byte, decode func([]byte) error) {
		text := encode()
		b.Run(name+"/encode", func(b *testing.B) {
			for b.Loop() {
				encode()
			}
			b.ReportMetric(float64(len(text)), "body-bytes")
		})
		b.Run(name+"/decode", func(b *testing.B) {
			for b.Loop() {
				must(decode(text))
			}
		})
	}
	measure("json", func() []byte {
		text, err := json.Marshal(body)
		must(err)
		return text
	}, func(text []byte) error {
		_, err := decodePush(items[:0], &produce.PushItem{}, text, httpx.Place{})
		return err
	})
	for name, flags := range map[string]byte{"plain": binaryform.IDs, "framed": binaryform.Framed} {
		measure(name, func() []byte { return []byte(binaryform.Push(flags, messages...)) }, func(text []byte) error {
			_, err := decodeBinaryPush(items, text, anyMemory{})
			return err
		})
	}
	measure("response", func() []byte {
		return httpx.AppendList(nil, len(items), func(dst []byte, i int) []byte {
			return AppendPushResult(dst, i, &produce.PushResult{Status: produce.PushQueued, TxnID: items[i].TxnID, Queue: items[i].Queue})
		})
	}, func(text []byte) error { return json.Unmarshal(text, new([]client.Pushed)) })
}
