package client

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/api/wire"
)

func FuzzEncodingDirectlyGivesTheResultOfEncodingJSON(f *testing.F) {
	for _, payload := range []string{
		`{"n":[9007199254740993,"a b"]}`, `{"a": 1, "a": 1e400}`, "\"<\u2028\\u00e9\\ud800\"", "\"\xff\"",
		"", " 1", "{", `1}`, `1,"":2`, `1},{"queue":"other","payload":2`,
	} {
		f.Add("", []byte(payload), 0)
		f.Add("é<\"\n\u2028[", []byte(payload), 1)
	}
	f.Add("\xff", []byte("1"), -1)
	f.Fuzz(func(t *testing.T, text string, payload []byte, n int) {
		items := []Item{
			{Queue: text, Partition: text, Payload: payload, Priority: n, Replace: n > 0, Name: text},
			{Headers: map[string]string{}, DeliverAt: time.Time{}.Local()},
			{Headers: map[string]string{text: text, "a": "b"}, DeliverAt: time.UnixMilli(int64(n)), Preset: text},
		}
		acks := []Ack{
			{TransactionID: text, Status: AckStatus(text), DelayMs: int64(n)},
			{RetryLimit: &n, Result: JSONText(payload)},
		}
		for _, body := range []any{&pushBody{items}, &pushBody{}, &ackBody{text, acks}} {
			got, err := encode(body)
			want, wantErr := wire.Marshal(body)
			assert.Equal(t, fmt.Sprint(err), fmt.Sprint(wantErr))
			assert.Equal(t, string(got), string(want))
		}
	})
}

func TestAnEncodedBodyOutlastsTheNext(t *testing.T) {
	first, err := encode(&ackBody{Group: "first"})
	assert.NilError(t, err)
	_, err = encode(&ackBody{Group: "other"})
	assert.NilError(t, err)
	assert.Equal(t, string(first), `{"consumerGroup":"first","acknowledgments":null}`)
}

func TestEveryEmptyFieldIsEncodedAsTheLibraryDoes(t *testing.T) {
	for _, body := range []any{&pushBody{make([]Item, 1)}, &ackBody{Acks: make([]Ack, 1)}} {
		outer := reflect.ValueOf(body).Elem()
		for f, v := range outer.Field(outer.NumField() - 1).Index(0).Fields() {
			switch {
			case !f.IsExported():
			case v.Kind() == reflect.Slice && strings.Contains(f.Tag.Get("json"), ","):
				v.Set(reflect.MakeSlice(f.Type, 0, 0))
			case v.Kind() == reflect.Map:
				v.Set(reflect.MakeMap(f.Type))
			}
		}
		got, err := shapes[reflect.TypeOf(body)].append(nil, outer)
		want, wantErr := wire.Marshal(body)
		if err != nil || wantErr != nil || string(got) != string(want) {
			t.Errorf("got %s, %v; want %s, %v", got, err, want, wantErr)
		}
	}
}
