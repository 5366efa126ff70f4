package timer

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"
)

// MaxDepth is how deeply the payload of a push can nest objects and arrays: a request may have 512
// levels, and needs three of them itself. A timer must not store a message that no push could (T28).
const MaxDepth = 509

func isJSON(payload []byte) bool { return json.Valid(payload) && utf8.Valid(payload) }

// TooDeep reports whether a payload is JSON with more than MaxDepth levels.
func TooDeep(payload []byte) bool {
	depth, inString := 0, false
	for i := 0; i < len(payload); i++ {
		switch c := payload[i]; {
		case c == '"':
			inString = !inString
		case c == '\\':
			i++
		case inString:
		case c == ']' || c == '}':
			depth--
		case c == '[' || c == '{':
			depth++
		}
		if depth > MaxDepth {
			return isJSON(payload)
		}
	}
	return false
}

// asJSON returns a payload as it is delivered. A message must be JSON, so other bytes are wrapped (T17).
func asJSON(payload []byte) []byte {
	switch {
	case len(payload) == 0:
		return []byte("null")
	case isJSON(payload):
		return bytes.TrimSpace(payload)
	}
	return Wrap(payload)
}

// Wrap returns a JSON object that holds any bytes.
func Wrap(payload []byte) []byte {
	return append(base64.StdEncoding.AppendEncode([]byte(`{"_raw_b64":"`), payload), `"}`...)
}
