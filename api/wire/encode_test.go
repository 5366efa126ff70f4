package wire

import (
	"encoding/json"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestEncodeKeepsTheStringsOfARawValue(t *testing.T) {
	const raw = "\"<&>\u2028\u2029" + `\u2028\u003c"`
	var text strings.Builder
	assert.NilError(t, Encode(&text, map[string]any{"b": json.RawMessage(raw), "a": []int(nil)}))
	assert.Equal(t, text.String(), `{"a":null,"b":`+raw+`}`)
}
