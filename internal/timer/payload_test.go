package timer

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api/jsonscan"
)

func FuzzAPayloadIsTooDeepIfAPushWouldRefuseIt(f *testing.F) {
	for _, inner := range []string{`1`, `[]`, `[{}]`, `{"a":[1]}`, `"[[["`, `["\"[[", "\\"]`, `["\\", []]`, `[],[],[]`, `[[`} {
		f.Add(inner)
	}
	f.Fuzz(func(t *testing.T, inner string) {
		payload := strings.Repeat("[", MaxDepth-1) + inner + strings.Repeat("]", MaxDepth-1)
		refused := jsonscan.Valid([]byte(`{"items":[{"payload":`+payload+`}]}`)) != nil
		assert.Equal(t, TooDeep([]byte(payload)), refused && isJSON([]byte(payload)))
	})
}
