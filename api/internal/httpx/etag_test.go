package httpx

import (
	"slices"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

func TestConditionsFollowRFC9110(t *testing.T) {
	f := func(method, headers, current string, want int) {
		t.Helper()
		var h fasthttp.RequestHeader
		h.SetMethod(method)
		for line := range strings.SplitSeq(headers, "|") {
			name, value, _ := strings.Cut(line, ": ")
			h.Add(name, value)
		}
		if got := ETagOf(&h).Check(current); got != want {
			t.Errorf("%s with %s against %s: %d, want %d", method, headers, current, got, want)
		}
	}
	f("PUT", `Other: "1"`, `"2"`, 0)

	f("PUT", `If-Match: "1"`, `"1"`, 0)
	f("PUT", `If-Match: "1"`, `"11"`, 412)
	f("GET", `If-Match: "1"`, `"2"`, 412)
	f("PUT", `If-Match: "1"`, "", 412)
	f("PUT", `If-Match: *`, `W/"1"`, 0)
	f("PUT", `If-Match: *`, "", 412)
	f("PUT", `If-Match: W/"1"`, `"1"`, 412)
	f("PUT", `If-Match: W/"1"`, `W/"1"`, 412)
	f("PUT", "If-Match: ,\"a,b\" ,,\t\"1\",", `"1"`, 0)
	f("PUT", `If-Match: "2"|If-Match: "1"`, `"1"`, 0)
	f("PUT", `If-Match: `, `"1"`, 412)
	for _, malformed := range []string{`1`, `"1`, `"2" "1"`, `"1"x`, `w/"1"`, `*, "1"`} {
		f("PUT", "If-Match: "+malformed, `"1"`, 412)
		f("GET", "If-None-Match: "+malformed, `"1"`, 0)
	}

	f("GET", `If-None-Match: "1"`, `"1"`, 304)
	f("HEAD", `If-None-Match: "2", W/"1"`, `"1"`, 304)
	f("GET", `If-None-Match: "1"`, `W/"1"`, 304)
	f("GET", `If-None-Match: "1"`, `"2"`, 0)
	f("GET", `If-None-Match: *`, "", 0)
	f("PUT", `If-None-Match: *`, "", 0)
	f("PUT", `If-None-Match: *`, `"1"`, 412)
	f("DELETE", `If-None-Match: W/"1"`, `"1"`, 412)

	f("GET", `If-Match: "2"|If-None-Match: "1"`, `"1"`, 412)
	f("GET", `If-Match: "1"|If-None-Match: "1"`, `"1"`, 304)
	f("PUT", `If-Match: *|If-None-Match: "2"`, `"1"`, 0)
}

// The tags of a list are the same when they are written again.
func FuzzLists(f *testing.F) {
	f.Add([]byte(`, "a,b" ,W/"",` + "\"\xff\""))
	f.Fuzz(func(t *testing.T, line []byte) {
		first := parse([][]byte{line})
		again := parse([][]byte{[]byte(strings.Join(first.tags, ", "))})
		if again.malformed || !slices.Equal(first.tags, again.tags) {
			t.Fatalf("%q gives %+v and then %+v", line, first, again)
		}
	})
}
