package transport

import (
	"strings"
	"testing"
)

// FuzzHeadScanner checks that a head ends at the first CR LF CR LF after the start of the request
// line, however the input is split.
func FuzzHeadScanner(f *testing.F) {
	f.Add("\r\n\r\nGET / HTTP/1.1\r\nHost: x\r\n\r\nbody\r\n\r\n", 27)
	f.Add("GET / HTTP/1.1\nHost: x\n\n\r\n\r\n", 3)
	f.Fuzz(func(t *testing.T, text string, cut int) {
		cut = min(max(cut, 0), len(text))
		var h headScanner
		var n int
		var err error
		for ended := false; err == nil && n < len(text) && !ended; {
			piece := text[n:]
			if n < cut {
				piece = text[n:cut]
			}
			var more int
			more, err = h.scan([]byte(piece))
			n += more
			ended = h == headScanner{}
		}
		rest := strings.TrimLeft(text, "\r\n")
		head, _, whole := strings.Cut(rest, "\r\n\r\n")
		want := len(text)
		if whole {
			want = len(text) - len(rest) + len(head) + 4
			head += "\r\n"
		}
		if bare := strings.Contains(head, "\n\n") || strings.Contains(head, "\n\r\n"); bare != (err != nil) || !bare && n != want {
			t.Errorf("%d, %v; want %d", n, err, want)
		}
	})
}
