package command

import (
	"bytes"
	"encoding/json"
	"testing"
	"unicode/utf8"
)

func FuzzJSONValues(f *testing.F) {
	for _, seed := range []string{"1\n{}\r\n", "[\n1,\n2]", "\xff\xfe1\x00\n\x00", "\xfe\xff\xd8\x3d", "1\r2\r", "{\n\"a\""} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		line := 1
		for rec, err := range SplitArrays(JSONValues(bytes.NewReader(input))) {
			if err != nil {
				return
			}
			if !json.Valid(rec.Data) || !utf8.Valid(rec.Data) || rec.line < line {
				t.Fatalf("%q at line %d, after line %d", rec.Data, rec.line, line)
			}
			line = rec.line
		}
	})
}
