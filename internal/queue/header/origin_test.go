package header

import (
	"encoding/json"
	"maps"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

const stored = `"queen:originalId":"01000000-0000-0000-0000-000000000000"`

func TestTheFirstIDStays(t *testing.T) {
	headers := AddOriginalID(AddOriginalID(nil, queend.ID{1}), queend.ID{2})
	assert.Equal(t, string(headers), "{"+stored+"}")
	own, id := SplitOriginalID(headers)
	assert.Assert(t, own == nil && id == queend.ID{1})
}

func FuzzOtherHeadersAreKept(f *testing.F) {
	for _, headers := range []string{
		`{ }`, `{ "a": "b" }`, `{"a":"b", ` + stored + ` }`, `{"a":"b",` + stored + ` ,"c":""}`, `{"a\` + stored + `}`,
		`{"queen:originalId":"no id"}`,
	} {
		f.Add([]byte(headers))
	}
	f.Fuzz(func(t *testing.T, headers []byte) {
		var want, got map[string]string
		if json.Unmarshal(headers, &want) != nil || want == nil {
			return
		}
		own, id := SplitOriginalID(AddOriginalID(headers, queend.ID{2}))
		assert.Assert(t, !id.IsZero())
		if own != nil {
			assert.NilError(t, json.Unmarshal(own, &got))
		}
		delete(want, "queen:originalId")
		delete(got, "queen:originalId")
		assert.Assert(t, maps.Equal(got, want), "%s", own)
	})
}
