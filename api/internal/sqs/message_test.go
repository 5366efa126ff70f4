package sqs

import (
	"encoding/xml"
	"reflect"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/queue/header"
)

// FuzzSentMessage checks that a receiver gets what was sent, and that queend's own API accepts what is stored.
func FuzzSentMessage(f *testing.F) {
	f.Add(`{"a": 1}`, "n", "Number.x", "1.5")
	f.Add("\"text\"\r", "é", `Binary."`, "AAE=")
	f.Add("1", "sqs.text", "String", "\u2028")
	f.Add("1", "escaped", "String", strings.Repeat("\u2028", 5000))
	f.Add("<", "large", "Binary", strings.Repeat("AAAA", 5000))
	f.Fuzz(func(t *testing.T, body, name, dataType, value string) {
		e := entry{body: []byte(body), messageAttributes: []attribute{{[]byte(name), []byte(dataType), []byte(value), []byte(value)}}}
		sent, err := e.message()
		if err != nil {
			return
		}
		payload, headers, err := sent.stored()
		assert.NilError(t, err)
		assert.NilError(t, jsonscan.Valid(payload))
		imported := strings.ReplaceAll(string(headers), "\u2028", `\u2028`) // as encoding/json writes it
		assert.NilError(t, httpx.CheckHeaders(jsonscan.Value{Raw: []byte(imported), Kind: jsonscan.Object}))
		got := loadMessage(payload, headers)
		assert.Assert(t, reflect.DeepEqual(got, sent), "%q\n%q", got, sent)
	})
}

// FuzzStoredMessage checks that XML carries any message unchanged, so that its digests hold.
func FuzzStoredMessage(f *testing.F) {
	f.Add("[\"\ufffe\r\"]", `{"a":"\u0001","b":"\r"}`)
	f.Add(`"\u0000\ud800]]>"`, `{"sqs.text":"","sqs.types":"{\"a\":\"Binary\"}","a":"?"}`)
	f.Add(`{"body":"\u0000","attributes":[{"name":"a","type":"String","value":"\r"},{}]}`, `{"sqs.packed":""}`)
	f.Add(`{"body":1}`, `{"sqs.packed":""}`)
	f.Fuzz(func(t *testing.T, payload, headers string) {
		if jsonscan.Valid([]byte(payload)) != nil || strings.TrimSpace(payload) != payload {
			return
		}
		m := loadMessage([]byte(payload), []byte(headers))
		texts := [][]byte{m.body}
		for _, v := range m.attributes {
			texts = append(texts, v.name, v.dataType, v.encoded())
		}
		for _, text := range texts {
			o := output{xml: true}
			o.bytes("Body", text)
			var got string
			assert.NilError(t, xml.Unmarshal(o.buf, &got))
			assert.Assert(t, got == string(text) && got != "", "%q became %q", text, got)
		}
	})
}

func TestRedrivingAddsUpTheReceivesEvenInFullHeaders(t *testing.T) {
	m := loadMessage(nil, redriven(redriven([]byte(`{"a":"1"}`), "first", 2), "second", 3))
	assert.Assert(t, string(m.source) == "second" && m.receives == 5 && len(m.attributes) == 1)
	full := `{"a":"` + strings.Repeat("x", httpx.MaxHeaderBytes-20) + `"}`
	moved := redriven([]byte(full), "q", 1)
	assert.NilError(t, httpx.CheckHeaders(jsonscan.Value{Raw: moved, Kind: jsonscan.Object}))
	source, rest := header.CutSQSOrigin(moved)
	assert.Equal(t, source+string(rest), "q"+full)
	moved = appendMember(moved, []byte("one more"), []byte("header"))
	assert.ErrorContains(t, httpx.CheckHeaders(jsonscan.Value{Raw: moved, Kind: jsonscan.Object}), "16 KiB")
}
