package data

import (
	"bytes"

	"github.com/valyala/fasthttp"
)

// lastHead is the request head that a fast path has parsed last. The requests of busy producers
// mostly have the same head but for the length of the body, and comparing is far cheaper than parsing.
type lastHead struct {
	raw    []byte
	digits span // the value of Content-Length; if it is empty, all bytes must be equal
	length int  // as fasthttp reports it
}

// lengthFields are the usual spellings. fasthttp refuses a head that has the field twice.
var lengthFields = [...][]byte{[]byte("\r\nContent-Length: "), []byte("\r\ncontent-length: ")}

// remember copies a valid head, whose body has the given length.
func (h *lastHead) remember(head []byte, length int) {
	*h = lastHead{raw: append(h.raw[:0], head...), length: length}
	if length <= 0 {
		return
	}
	for _, field := range lengthFields {
		_, rest, _ := bytes.Cut(head, field)
		if value, _, found := bytes.Cut(rest, []byte("\r\n")); found {
			if n, err := fasthttp.ParseUint(value); err == nil && n == length {
				from := len(head) - len(rest)
				h.digits = span{from, from + len(value)}
			}
			return
		}
	}
}

func (h *lastHead) forget() { h.raw = h.raw[:0] }

// matches reports whether head differs at most in the length of the body, which it returns.
func (h *lastHead) matches(head []byte) (length int, ok bool) {
	from, to := h.digits.from, h.digits.to
	if len(head) == 0 || len(head) != len(h.raw) ||
		!bytes.Equal(head[:from], h.raw[:from]) || !bytes.Equal(head[to:], h.raw[to:]) {
		return 0, false
	}
	if from == to {
		return h.length, true
	}
	length, err := fasthttp.ParseUint(head[from:to])
	return length, err == nil
}
