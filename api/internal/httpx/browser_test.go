package httpx

import (
	"strings"
	"testing"
)

func FuzzOrigins(f *testing.F) {
	for _, list := range []string{"*", "https://a.test, http://[::1]:80", "a.test", "https://a.test/path", "https://*.a.test", "null", "http://u@a.test"} {
		f.Add(list)
	}
	f.Fuzz(func(t *testing.T, list string) {
		o, err := ParseOrigins(list)
		if err != nil {
			return
		}
		for _, origin := range o.origins {
			if _, host, _ := strings.Cut(origin, "://"); host == "" || strings.ContainsAny(host, "/@*?#") || !o.allows(origin) {
				t.Errorf("%q is taken for an origin", origin)
			}
		}
		if o.allows("null") && !strings.Contains(list, "*") {
			t.Errorf("%q allows sandboxed pages", list)
		}
	})
}
