package sqs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"queend/api/internal/httpx"
	"queend/internal/queue/header"
)

// packedPayload is the payload of a message with attributes that cannot be headers (SQ22). Every path of a message
// is made for large payloads, whereas larger headers would undo the memory bounds of reads.
type packedPayload struct {
	Body       string            `json:"body"`
	Attributes []packedAttribute `json:"attributes"`
}

type packedAttribute struct {
	Name  string `json:"name"`
	Type  string `json:"type"`
	Value string `json:"value"` // in base64 if it is binary
}

// tooLarge reports whether headers exceed their limit, or would once U+2028 and U+2029 are escaped.
func tooLarge(headers []byte) bool {
	escaped := bytes.Count(headers, []byte("\u2028")) + bytes.Count(headers, []byte("\u2029"))
	return len(headers)+escaped*(len(`\u2028`)-len("\u2028")) > httpx.MaxHeaderBytes
}

func hasOwnPrefix(v typedValue) bool { return bytes.HasPrefix(v.name, []byte(header.SQSPrefix)) }

// packed is stored for a message that needs a packedPayload. The smallest attributes stay headers, where filters and
// searches look for them.
func (m *message) packed() (payload, headers []byte, err error) {
	headersWith := func(attributes []typedValue) []byte {
		return appendHeaders(appendMember(nil, []byte(header.SQSPacked), []byte("true")), attributes, m.trace)
	}
	bySize := func(a, b typedValue) int { return cmp.Compare(len(a.value), len(b.value)) }
	content := packedPayload{Body: string(m.body)}
	var kept []typedValue
	for _, v := range slices.SortedStableFunc(slices.Values(m.attributes), bySize) {
		kept = append(kept, v)
		if hasOwnPrefix(v) || tooLarge(headersWith(kept)) {
			kept = kept[:len(kept)-1]
			a := packedAttribute{string(v.name), string(v.dataType), string(v.encoded())}
			content.Attributes = append(content.Attributes, a)
		}
	}
	headers = headersWith(kept)
	if tooLarge(headers) {
		return nil, nil, invalidParameter.with("Message system attribute '%s' is too long.", traceAttributeName)
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err = encoder.Encode(content)
	return bytes.TrimSpace(text.Bytes()), headers, err
}

// unpack returns the body in a packedPayload, and adds its attributes to others. Any producer may have set the
// header, so another payload is itself the body.
func unpack(payload []byte, others []attribute) (body []byte, all []attribute) {
	var content struct {
		Body       string
		Attributes [maxAttributes]packedAttribute // an array, so that a long list takes no memory
	}
	if json.Unmarshal(payload, &content) != nil || content.Body == "" {
		return bodyOf(payload, false), others
	}
	for _, a := range content.Attributes {
		repeated := slices.ContainsFunc(others, func(other attribute) bool { return string(other.name) == a.Name })
		if a.Name != "" && !repeated {
			value := []byte(a.Value)
			others = append(others, attribute{[]byte(a.Name), []byte(a.Type), value, value})
		}
	}
	return allowedText([]byte(content.Body), false), others
}
