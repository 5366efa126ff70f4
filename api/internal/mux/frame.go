package mux

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
)

const (
	// maxBodyBytes bounds the body of a call, which is charged to no budget. A larger one would also hold up the calls
	// behind it, and its cost is not in its trip.
	maxBodyBytes = transport.SmallBody

	// partBytes bounds the body of a frame of the broker, so that a long response does not hold up the others.
	partBytes = 256 << 10
)

// head is the first line of a client's frame. Its slices point into that line.
type head struct {
	id     int
	length int    // of the body
	method []byte // nil in a cancel
	target []byte
}

var (
	errHead   = errors.New(`a frame must begin with "ID LENGTH METHOD TARGET" or "ID", and a line feed`)
	errID     = errors.New("the id of a call must be a positive integer")
	errLength = fmt.Errorf("the length of a body must be from 0 to %d; send more as a plain request", maxBodyBytes)
	errMethod = errors.New("the method must be GET, POST, PUT or DELETE")
	errTarget = errors.New("the target must begin with / and consist of visible ASCII characters")
	errLine   = fmt.Errorf("the first line of a frame may have at most %d bytes", transport.ReadBufferBytes)
)

var space = []byte(" ")

// parseHead parses a line without its line feed. The target is checked strictly, because a member of a cluster copies
// it into a request to the leader.
func parseHead(line []byte) (h head, err error) {
	id, rest, isCall := bytes.Cut(line, space)
	h.id, err = fasthttp.ParseUint(id)
	if err != nil || h.id == 0 {
		return head{}, errID
	}
	if !isCall {
		return h, nil
	}
	length, rest, _ := bytes.Cut(rest, space)
	var complete bool
	h.method, h.target, complete = bytes.Cut(rest, space)
	if !complete {
		return head{}, errHead
	}
	h.length, err = fasthttp.ParseUint(length)
	if err != nil || h.length > maxBodyBytes {
		return head{}, errLength
	}
	switch string(h.method) {
	case "GET", "POST", "PUT", "DELETE":
	default:
		return head{}, errMethod
	}
	isInvisible := func(c byte) bool { return c <= ' ' || c > '~' }
	if !bytes.HasPrefix(h.target, []byte("/")) || slices.ContainsFunc(h.target, isInvisible) {
		return head{}, errTarget
	}
	return h, nil
}

// appendPart appends a frame with a part of a response's body.
func appendPart(dst []byte, id int, part []byte) []byte {
	return append(append(appendStart(dst, id, len(part)), "+\n"...), part...)
}

// appendLast appends the frame that ends a response, with the rest of its body.
func appendLast(dst []byte, id int, header *fasthttp.ResponseHeader, rest []byte) []byte {
	dst = strconv.AppendInt(appendStart(dst, id, len(rest)), int64(header.StatusCode()), 10)
	before := " [["
	for name, value := range header.All() {
		if isCarried(name) {
			dst = httpx.AppendString(append(dst, before...), string(bytes.ToLower(name)))
			dst = httpx.AppendString(append(dst, ','), string(value))
			before = "],["
		}
	}
	if before == "],[" {
		dst = append(dst, "]]"...)
	}
	return append(append(dst, '\n'), rest...)
}

func appendStart(dst []byte, id, length int) []byte {
	dst = append(strconv.AppendInt(dst, int64(id), 10), ' ')
	return append(strconv.AppendInt(dst, int64(length), 10), ' ')
}

// isCarried leaves out the headers that describe an HTTP message, and not the result of a call.
func isCarried(name []byte) bool {
	switch string(name) {
	case "Content-Type", "Content-Length", "Transfer-Encoding", "Connection":
		return false
	}
	return true
}
