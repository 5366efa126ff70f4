package adminapi

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"queend/api/internal/httpx"
	"queend/internal/state"
)

func FuzzConfigureBody(f *testing.F) {
	for _, seed := range []string{
		`{"queue":"q","options":{"leaseTime":5,"deadLetterQueue":false,"namespace":null,"unknown":[]}}`,
		`{"queue":"","mode":"merge","leaseTime":1}`, `{"queue":"q","mode":"other"}`, `{"queue":"q","options":{"leaseTime":"5"}}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		c, _, err := decodeConfigure(body, httpx.Place{}, false)
		if err != nil {
			return
		}
		if !json.Valid(body) || !utf8.Valid(body) {
			t.Fatalf("%q was taken for JSON", body)
		}
		for _, s := range c.Settings {
			if state.KindOf(s.Name) == state.OptionNone {
				t.Fatalf("%q is no option", s.Name)
			}
		}
	})
}
