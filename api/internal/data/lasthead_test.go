package data

import (
	"bufio"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

const pushHead = "POST /api/v1/push HTTP/1.1\r\nHost: x\r\nContent-Length: 120\r\nAuthorization: a\r\n\r\n"

func TestOnlyTheLengthOfARepeatedHeadMayDiffer(t *testing.T) {
	var h lastHead
	h.remember([]byte(pushHead), 120)
	f := func(old, changed string, want int) {
		t.Helper()
		got, ok := h.matches([]byte(strings.Replace(pushHead, old, changed, 1)))
		if ok != (want >= 0) || ok && got != want {
			t.Errorf("%q: %d, %v, want %d", changed, got, ok, want)
		}
	}
	f("120", "120", 120)
	f("120", "987", 987)
	f("120", "1200", -1)
	f("120", "+12", -1)
	f("120", "1\r\n", -1)
	f("Host: x", "Host: y", -1)
	f(": a", ": b", -1)
	h.forget()
	f("120", "120", -1)
}

// FuzzLastHead overwrites a part of a head. If it still matches, fasthttp must read it as predicted.
func FuzzLastHead(f *testing.F) {
	for _, field := range []string{
		"Content-Length: 120", "content-length: 120", "Content-Length: 120 ", "Content-Length: 120\r\n ",
		"X-Content-Length: 120\r\nCONTENT-LENGTH: 120", "Content-Length: 120\r\nContent-Length: 120",
	} {
		head := strings.Replace(pushHead, "Content-Length: 120", field, 1)
		f.Add(head, uint(strings.Index(head, "120")), "07")
	}
	f.Fuzz(func(t *testing.T, head string, at uint, patch string) {
		parse := func(into *fasthttp.RequestHeader, text string) bool {
			from := bufio.NewReaderSize(strings.NewReader(text), len(text))
			return into.Read(from) == nil && from.Buffered() == 0
		}
		var first, second fasthttp.RequestHeader
		if !parse(&first, head) {
			return
		}
		var h lastHead
		h.remember([]byte(head), first.ContentLength())
		changed := []byte(head)
		copy(changed[at%uint(len(head)):], patch)
		length, ok := h.matches(changed)
		if !ok {
			return
		}
		if !parse(&second, string(changed)) || second.ContentLength() != length {
			t.Fatalf("%q after %q: length %d, want %d", changed, head, length, second.ContentLength())
		}
		first.SetContentLength(length)
		second.SetContentLength(length)
		if first.String() != second.String() {
			t.Errorf("%q is taken for %q", changed, head)
		}
	})
}
