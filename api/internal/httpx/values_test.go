package httpx

import (
	"math"
	"strconv"
	"strings"
	"testing"
)

func TestWholeNumbersAreUnderstoodInTheirOrdinarySpellings(t *testing.T) {
	for text, want := range map[string]int64{
		"60": 60, "60.0": 60, "6e1": 60, "6.0E+1": 60, "+60": 60, " 60 ": 60, "060": 60, "060.": 60, "-3.00": -3,
		"9007199254740993.0": 9007199254740993, "9223372036854775807": math.MaxInt64,
	} {
		if got, ok := ParseInteger(text); !ok || got != want {
			t.Errorf("%q: %d, %v, want %d", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "1.5", "1,000", "1_000", "0x10", "1/1", "NaN", "1e19", "1e999999999", "60s", "true"} {
		if got, ok := ParseInteger(text); ok {
			t.Errorf("%q was read as %d", text, got)
		}
	}
}

func FuzzParseInteger(f *testing.F) {
	for _, seed := range []string{"60", "6.0e1", " -1. ", "1e19"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, ok := ParseInteger(text); ok {
			if want, err := strconv.ParseFloat(strings.TrimSpace(text), 64); err != nil || want != float64(n) {
				t.Fatalf("%q was read as %d, but is %v (%v)", text, n, want, err)
			}
		}
	})
}
