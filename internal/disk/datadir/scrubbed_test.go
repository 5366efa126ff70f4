package datadir

import "testing"

func FuzzScrubbedIsZeroUnlessTheLineIsWhole(f *testing.F) {
	f.Add("queend scrubbed 5 9\n")
	f.Add("queend scrubbed 5 9")
	f.Add("queend scrubbed 95 9\n")
	f.Fuzz(func(t *testing.T, text string) {
		if s := parseScrubbed(text); s != (Scrubbed{}) && s.line() != text {
			t.Fatalf("%q is read as %+v", text, s)
		}
	})
}
