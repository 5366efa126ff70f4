package api

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// appendError appends the error body, which is valid JSON whatever text holds.
// Without a code it has only the text.
func appendError(dst []byte, code, text string) []byte {
	dst = append(dst, `{"error":`...)
	dst = appendString(dst, text)
	if code != "" {
		dst = append(dst, `,"code":`...)
		dst = appendString(dst, code)
	}
	return append(dst, '}')
}

// appendString writes a JSON string. What is not UTF-8 becomes U+FFFD, so that
// the answer is JSON whatever the text.
func appendString[T string | []byte](dst []byte, text T) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	done := 0 // everything before it is written
	for i := plainASCII(text); i < len(text); {
		c := text[i]
		if c >= 0x20 && c < utf8.RuneSelf && c != '"' && c != '\\' {
			i++
			continue
		}
		dst = append(dst, text[done:i]...)
		switch {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
			i++
		case c < 0x20:
			dst = append(dst, `\u00`...)
			dst = append(dst, hex[c>>4], hex[c&15])
			i++
		default:
			r, n := utf8.DecodeRuneInString(string(text[i:min(i+utf8.UTFMax, len(text))]))
			dst = utf8.AppendRune(dst, r)
			i += n
		}
		done = i
	}
	dst = append(dst, text[done:]...)
	return append(dst, '"')
}

// plainASCII returns how many bytes of ASCII that mean themselves in a JSON
// string text begins with, as far as it can tell by eights.
func plainASCII[T string | []byte](text T) (n int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; len(text)-n >= 8; n += 8 {
		w := binary.LittleEndian.Uint64([]byte(text[n : n+8]))
		quote, backslash := w^'"'*ones, w^'\\'*ones
		if (w|(w-0x20*ones)|(quote-ones)&^quote|(backslash-ones)&^backslash)&highs != 0 {
			break
		}
	}
	return n
}

// malformed answers a request whose head could not be read.
func (s *server) malformed(ctx *fasthttp.RequestCtx, err error) {
	r := &request{ctx: ctx, server: s}
	r.unreadable(err)
	r.closeUnread()
	r.answered()
}

// unreadable answers a request whose head or body could not be read.
func (r *request) unreadable(err error) {
	var header *fasthttp.ErrSmallBuffer
	var coding *codingError
	var network net.Error
	switch {
	case errors.Is(err, errNoRoom):
		tooMany(r)
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		tooLarge(r)
	case errors.As(err, &coding):
		r.badBody(err)
	case errors.As(err, &header):
		r.fail(fasthttp.StatusRequestHeaderFieldsTooLarge, "bad_request", "request line and headers too large")
	case errors.As(err, &network) && network.Timeout():
		r.fail(fasthttp.StatusRequestTimeout, "bad_request", "the request did not arrive in time")
	case errors.Is(err, errLineEnd):
		r.badRequest("malformed HTTP request: " + errLineEnd.Error())
	default:
		r.badRequest("malformed HTTP request")
	}
}

// closeUnread ends the connection after this answer, because the rest of the request
// was not read.
func (r *request) closeUnread() {
	r.ctx.SetConnectionClose()
	lingerOn(r.ctx.Conn())
}

// tooMany answers while the bodies that are being read take all the memory for
// them.
func tooMany(r *request) {
	r.setHeader("Retry-After", strconv.Itoa(1+rand.IntN(5)))
	r.fail(fasthttp.StatusTooManyRequests, string(broker.CodeOverloaded), "too many large requests at once")
}

func tooLarge(r *request) {
	r.fail(fasthttp.StatusRequestEntityTooLarge, "too_large", "request body too large")
}
