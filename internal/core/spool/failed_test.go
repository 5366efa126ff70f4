package spool

import "testing"

func FuzzFailedID(f *testing.F) {
	for _, text := range []string{"1-8", "0-0", "1--8", "01-8", "1-8 x", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if id, ok := ParseFailedID(text); ok && (id.String() != text || id.At < 0) {
			t.Errorf("%q became %+v", text, id)
		}
	})
}
