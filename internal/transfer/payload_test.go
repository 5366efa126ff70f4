package transfer

import (
	"encoding/json"
	"testing"

	"gotest.tools/v3/assert"
)

func TestALineKeepsTheTextOfItsPayloadAndItsValue(t *testing.T) {
	for _, want := range []exportLine{
		{Value: json.RawMessage(`{"payload":null}`)},
		{Payload: json.RawMessage(`null`)},
		{Payload: json.RawMessage(`{"payload":null, "n": 1}`), Partition: `"payload":null`},
		{Payload: json.RawMessage("[1,\r\n 2]")},
		{Payload: json.RawMessage("\t[1] ")},
	} {
		line, err := exactLine(want)
		assert.NilError(t, err)
		var got exportLine
		assert.NilError(t, json.Unmarshal(line, &got), "%s", line)
		got.restorePayload()
		got.PayloadText = ""
		assert.DeepEqual(t, got, want)
	}
}

func TestAnEditedOrIndentedPayloadIsImportedWithoutLineBreaks(t *testing.T) {
	for _, text := range []string{"", "[\n2]"} {
		v := exportLine{Payload: json.RawMessage("[\n  1\n]"), PayloadText: text}
		v.restorePayload()
		assert.Equal(t, string(v.Payload), "[1]")
	}
}
