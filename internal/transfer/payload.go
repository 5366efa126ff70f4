package transfer

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"queend/api/wire"
	"queend/client"
)

// encoding/json removes the white space of a payload, but a signature or an SQS client may depend on its exact text.
// The functions here therefore encode null in its place, and then put the payload in.

var noPayload = json.RawMessage("null")

func encode(v any) (string, error) {
	var text strings.Builder
	err := wire.Encode(&text, v)
	return text.String() + "\n", err
}

// appendExact appends JSON, with payload in place of the first noPayload, unless it is nil.
func appendExact(dst []byte, text string, payload []byte) ([]byte, error) {
	if payload == nil {
		return append(dst, text...), nil
	}
	const key = `"payload":`
	before, after, found := bytes.Cut([]byte(text), []byte(key+"null"))
	if !found {
		return nil, errors.New("the value has no place for a payload")
	}
	return append(dst, slices.Concat(before, []byte(key), payload, after)...), nil
}

// exactLine returns a line of an export. A payload whose text a line cannot keep is compacted, and that text
// stands beside it.
func exactLine(v exportLine) ([]byte, error) {
	payload := v.Payload
	if hasLineBreak(payload) || len(bytes.TrimSpace(payload)) < len(payload) {
		v.PayloadText, payload = string(payload), compacted(payload)
	}
	if payload != nil {
		v.Payload = noPayload
	}
	text, err := encode(v)
	if err != nil {
		return nil, err
	}
	return appendExact(nil, text, payload)
}

// restorePayload undoes exactLine, unless somebody has edited the payload. Line breaks are then the indentation of
// a tool such as jq, and no part of the message.
func (v *exportLine) restorePayload() {
	if text := []byte(v.PayloadText); len(text) > 0 && bytes.Equal(compacted(text), compacted(v.Payload)) {
		v.Payload = text
	} else if hasLineBreak(v.Payload) {
		v.Payload = compacted(v.Payload)
	}
}

func hasLineBreak(text []byte) bool { return bytes.ContainsAny(text, "\r\n") }

// compacted returns nil for a text that is not JSON.
func compacted(text []byte) []byte {
	var b bytes.Buffer
	if json.Compact(&b, text) != nil {
		return nil
	}
	return b.Bytes()
}

// exactBody returns a request whose last member is a list of n elements. head is all before the first.
func exactBody(head []byte, n int, element func(i int) (v any, payload []byte)) (body json.RawMessage, err error) {
	body = head
	for i := 0; i < n && err == nil; i++ {
		if i > 0 {
			body = append(body, ',')
		}
		v, payload := element(i)
		var text string
		text, err = encode(v)
		if err == nil {
			body, err = appendExact(body, text, payload)
		}
	}
	return append(body, "]}"...), err
}

func lettersBody(queue string, letters []client.ImportedLetter) (json.RawMessage, error) {
	name, err := encode(queue)
	if err != nil {
		return nil, err
	}
	return exactBody([]byte(`{"queue":`+name+`,"deadLetters":[`), len(letters), func(i int) (any, []byte) {
		letter := letters[i]
		letter.Payload = noPayload
		return letter, letters[i].Payload
	})
}
