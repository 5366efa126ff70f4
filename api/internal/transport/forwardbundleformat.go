package transport

import (
	"encoding/binary"
	"errors"
	"iter"
	"strconv"

	"github.com/valyala/fasthttp"
)

// The bodies of a bundle and of its response consist of fields. A field is a length of four bytes, little
// endian, and that many bytes.
//
//	bundle:   | id | head | body | id | head | body | …
//	response: | answer | answer | …  one for each request, in their order
//	answer:   | status | body | name | value | name | value | …
//
// A head is that of a request which is forwarded alone, and a status is in decimal. An empty answer declines
// its request. Members of different releases exchange bundles, so another format needs another BundleMethod.

const lengthBytes = 4

var errMalformed = errors.New("it is malformed")

func appendField(dst, field []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(field))), field...)
}

func cutField(b []byte) (field, rest []byte, ok bool) {
	if len(b) < lengthBytes {
		return nil, nil, false
	}
	n, b := binary.LittleEndian.Uint32(b), b[lengthBytes:]
	if uint64(n) > uint64(len(b)) {
		return nil, nil, false
	}
	return b[:n:n], b[n:], true
}

func cutPair(b []byte) (first, second, rest []byte, ok bool) {
	first, rest, _ = cutField(b) // if this cut fails, so does the next
	second, rest, ok = cutField(rest)
	return first, second, rest, ok
}

// Forwarded is a request in a bundle. Its id is not in its head, so that the heads from one client are alike.
type Forwarded struct{ ID, Head, Body []byte }

func (r Forwarded) appendTo(dst []byte) []byte {
	return appendField(appendField(appendField(dst, r.ID), r.Head), r.Body)
}

// BundledRequests yields the complete requests in the body of a bundle, which they alias.
func BundledRequests(bundle []byte) iter.Seq[Forwarded] {
	return func(yield func(Forwarded) bool) {
		for rest := bundle; ; {
			id, afterID, _ := cutField(rest)
			head, body, next, ok := cutPair(afterID)
			if !ok || !yield(Forwarded{id, head, body}) {
				return
			}
			rest = next
		}
	}
}

// AppendDeclined appends the answer to a request that the leader has not carried out.
func AppendDeclined(dst []byte) []byte { return appendField(dst, nil) }

// AppendAnswer appends the answer that consists of resp.
func AppendAnswer(dst []byte, resp *fasthttp.Response) []byte {
	at := len(dst)
	dst = appendField(dst, nil) // its length is set below
	dst = appendField(dst, strconv.AppendInt(make([]byte, 0, 3), int64(resp.StatusCode()), 10))
	dst = appendField(dst, resp.Body())
	for name, value := range resp.Header.All() {
		dst = appendField(appendField(dst, name), value)
	}
	binary.LittleEndian.PutUint32(dst[at:], uint32(len(dst)-at-lengthBytes))
	return dst
}

// answer is the leader's response to one request of a bundle. The zero value declines the request.
type answer struct {
	status        int
	body, headers []byte
}

// parseAnswers fills answers from the body of a response, which must have exactly that many. They alias b.
func parseAnswers(answers []answer, b []byte) error {
	for i := range answers {
		field, rest, ok := cutField(b)
		if !ok {
			return errMalformed
		}
		b = rest
		if len(field) == 0 {
			continue
		}
		digits, body, headers, ok := cutPair(field)
		status, err := fasthttp.ParseUint(digits)
		if !ok || err != nil || status == 0 {
			return errMalformed
		}
		answers[i] = answer{status, body, headers}
	}
	if len(b) > 0 {
		return errMalformed
	}
	return nil
}

// copyTo sets resp, and returns its code if it is an error.
func (a *answer) copyTo(resp *fasthttp.Response) (code string) {
	resp.SetStatusCode(a.status)
	resp.SetBody(a.body)
	for name, value, rest, ok := cutPair(a.headers); ok; name, value, rest, ok = cutPair(rest) {
		if passedBack(name) {
			resp.Header.AddBytesKV(name, value)
		} else if string(name) == CodeHeader {
			code = string(value)
		}
	}
	return code
}
