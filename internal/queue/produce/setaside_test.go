package produce

import "testing"

func FuzzSetAsideID(f *testing.F) {
	for _, text := range []string{"0-8", "0-0", "1-8", "0--8", "0-08", "0-8 x", "8", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		at, err := parseSetAsideID(text)
		isExact := at >= 0 && setAsideID(at) == text
		if err == nil && !isExact {
			t.Errorf("%q became %d", text, at)
		}
	})
}
