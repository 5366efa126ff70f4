package inspect

import (
	"bytes"
	"encoding/json"
	"strings"
)

// hasHeader reports whether a message's headers have one that wanted names, as "name" or as
// "name:value". It does not split wanted, because both parts may contain colons.
func hasHeader(headers []byte, wanted string) bool {
	var all map[string]string
	if headers == nil || json.Unmarshal(headers, &all) != nil {
		return false
	}
	for name, value := range all {
		if wanted == name || wanted == name+":"+value {
			return true
		}
	}
	return false
}

// payloadContains reports whether text is in a payload as it was pushed, or in one of its strings
// once that is decoded. Many JSON libraries escape letters such as é, which nobody would search
// for as \u00e9.
func payloadContains(payload []byte, text string) bool {
	if bytes.Contains(payload, []byte(text)) {
		return true
	}
	if bytes.IndexByte(payload, '\\') < 0 {
		return false
	}
	tokens := json.NewDecoder(bytes.NewReader(payload))
	tokens.UseNumber() // a number that is too large for a float64 would end the search
	for {
		token, err := tokens.Token()
		if err != nil {
			return false
		}
		if s, ok := token.(string); ok && strings.Contains(s, text) {
			return true
		}
	}
}
