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
	own, origin := SplitOrigin(headers)
	assert.Assert(t, own == nil)
	assert.DeepEqual(t, origin, Origin{ID: queend.ID{1}})
}

func TestAnyTransactionIDIsKept(t *testing.T) {
	want := Origin{queend.ID{1}, []byte(`a"\é`)}
	own, got := SplitOrigin(AddOrigin([]byte(`{"a":"b"}`), want))
	assert.Equal(t, string(own), `{"a":"b"}`)
	assert.DeepEqual(t, got, want)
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
		own, origin := SplitOrigin(AddOriginalID(headers, queend.ID{2}))
		assert.Assert(t, !origin.ID.IsZero())
		if own != nil {
			assert.NilError(t, json.Unmarshal(own, &got))
		}
		delete(want, "queen:originalId")
		delete(got, "queen:originalId")
		assert.Assert(t, maps.Equal(got, want), "%s", own)
	})
}
