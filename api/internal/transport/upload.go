package transport

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"
)

// Upload reads the body of one request that is served on a goroutine.
//
// fasthttp would allocate the announced length before the token is checked, and give the whole body
// one deadline. Its streaming mode avoids both, but keeps a 16 KiB buffer for every idle connection
// and parked pop. So fasthttp gets only the head (see Conn.Read) and sees no body (see HideBody),
// and the server reads the body itself once it has accepted the head.
type Upload struct {
	bodies   *Bodies
	ctx      *fasthttp.RequestCtx
	Length   int    // announced, or ChunkedLength
	Expects  bool   // the client waits for 100 Continue
	share    *Share // nil while the body is small
	rejected bool   // the head was rejected, so the body is discarded
	kept     int    // bytes charged in addition to the buffer being filled
}

// ChunkedLength is the length that fasthttp reports for a chunked body.
const ChunkedLength = -1

// These headers carry the values that HideBody removes from a head. A client cannot send them,
// because a header name on the wire cannot contain a colon.
const (
	LengthHeader = ":length"
	expectHeader = ":expect"
)

// HideBody is the fasthttp hook between the head of a request and its body. It makes the request
// look as if it had no body.
func HideBody(header *fasthttp.RequestHeader) fasthttp.RequestConfig {
	if length := header.ContentLength(); length > 0 || length == ChunkedLength {
		header.Set(LengthHeader, strconv.Itoa(length))
		header.SetContentLength(0)
	}
	if expect := header.Peek("Expect"); len(expect) > 0 {
		if header.IsHTTP11() && bytes.EqualFold(expect, []byte("100-continue")) {
			header.Set(expectHeader, "1")
		}
		header.Del("Expect")
	}
	return fasthttp.RequestConfig{}
}

func (b *Bodies) NewUpload(ctx *fasthttp.RequestCtx) Upload {
	u := Upload{bodies: b, ctx: ctx}
	if text := ctx.Request.Header.Peek(LengthHeader); len(text) > 0 {
		u.Length, _ = strconv.Atoi(string(text)) //nolint:errcheck // HideBody has written it
		u.Expects = len(ctx.Request.Header.Peek(expectHeader)) > 0
	}
	return u
}

var ErrOverBudget = errors.New("no room for the body")

// PooledBody is the largest buffer that goes back to fasthttp's pool.
const PooledBody = 1 << 20

// Read reads the body, decompresses it if with is not nil, and sets it on the request. After an
// error the connection cannot be used for another request.
func (u *Upload) Read(with *Coding) error {
	if u.Length == 0 {
		return nil
	}
	if u.Expects {
		if err := Underlying(u.ctx.Conn()).Send([]byte("HTTP/1.1 100 Continue\r\n\r\n")); err != nil {
			return err
		}
	}
	limit := u.Length
	if limit == ChunkedLength {
		limit = u.bodies.MaxBytes
	}
	body := u.ctx.Request.SwapBody(nil)[:0]
	if cap(body) > SmallBody && (cap(body) > 2*u.Length || u.Length > PooledBody) {
		body = nil // use a large pooled buffer only for a body of about its size
	}
	err := u.consume(func(from io.Reader) (err error) {
		body, err = u.fill(body, from, limit)
		return err
	})
	if err == nil && with != nil {
		body, err = u.inflate(body, with)
	}
	switch {
	case err != nil:
	case cap(body) > PooledBody:
		u.ctx.Request.SetBodyRaw(body)
	default:
		u.ctx.Request.SwapBody(body)
	}
	return err
}

// Skip discards the body of a request whose head was rejected, because many clients read no
// response until they have sent everything. It reports whether the connection can be reused.
func (u *Upload) Skip() bool {
	limit := u.bodies.MaxBytes
	if u.Length == 0 {
		return true
	}
	if u.Expects || u.Length > limit {
		return false
	}
	u.rejected = true
	return u.consume(func(from io.Reader) error {
		n, err := io.Copy(io.Discard, io.LimitReader(from, int64(limit)+1))
		if n > int64(limit) {
			return fasthttp.ErrBodyTooLarge
		}
		return err
	}) == nil
}

// consume calls use with a reader of the body. use must read to the end or return an error.
func (u *Upload) consume(use func(from io.Reader) error) error {
	c := Underlying(u.ctx.Conn())
	wire := &bodyReader{c: c, upload: u, waited: c.loopWait}
	c.loopWait = 0
	if u.Length != ChunkedLength {
		body := io.LimitedReader{R: wire, N: int64(u.Length)}
		return use(&body)
	}
	// fasthttp decodes the chunks into a separate request, so that trailers cannot become headers
	// of the request that has been accepted.
	buffered := bufio.NewReaderSize(wire, ReadBufferBytes)
	var chunks fasthttp.Request
	chunks.Header.SetContentLength(ChunkedLength)
	if err := chunks.ContinueReadBodyStream(buffered, u.bodies.MaxBytes, false); err != nil {
		return err
	}
	if err := use(chunks.BodyStream()); err != nil {
		return err
	}
	next, err := buffered.Peek(buffered.Buffered())
	c.ahead.unread(next)
	return err
}

// fill reads all of from into buffer, which it doubles as needed. It charges the request for each
// size before allocating it. More than limit bytes is an error.
func (u *Upload) fill(buffer []byte, from io.Reader, limit int) ([]byte, error) {
	large := u.Length > LargeBody
	if err := u.charge(cap(buffer), large); err != nil {
		return nil, err
	}
	for {
		if len(buffer) == cap(buffer) {
			size := max(2*cap(buffer), SmallBody)
			if size >= limit || large && limit == u.Length && 2*size >= limit { // skip a step that would be garbage at once
				size = limit + 1 // the spare byte detects a body that is too long
			}
			if err := u.charge(size, large || len(buffer) >= LargeBody); err != nil {
				return nil, err
			}
			buffer = append(make([]byte, 0, size), buffer...)
		}
		n, err := from.Read(buffer[len(buffer):cap(buffer)])
		buffer = buffer[:len(buffer)+n]
		switch {
		case len(buffer) > limit:
			return nil, fasthttp.ErrBodyTooLarge
		case err == io.EOF:
			return buffer, nil
		case err != nil:
			return nil, err
		}
	}
}

// charge waits until the request may hold a buffer of this size. A request can move to the budget
// Large, but never back.
func (u *Upload) charge(size int, large bool) error {
	b := u.bodies
	total := int64(u.kept + size)
	before := u.share
	switch {
	case before == nil && total <= SmallBody+1:
		return nil
	case large && (before == nil || before.Budget != &b.Large):
		defer before.Release()
		u.share = &Share{Budget: &b.Large}
	case before == nil:
		u.share = &Share{Budget: &b.Other}
	}
	if !b.resize(u.share, total) {
		return ErrOverBudget
	}
	return nil
}

// Extend waits until the request may hold a total of more bytes beside the body that Read has set.
func (u *Upload) Extend(more int) error {
	size := cap(u.ctx.Request.Body()) + more
	return u.charge(size, size > LargeBody)
}

// Release drops the body and returns its memory to the budget.
func (u *Upload) Release() {
	u.ctx.Request.ResetBody()
	u.share.Release()
}

// chargedProgress is how many bytes a charged upload must deliver per read timeout, so that a
// client that trickles cannot hold part of the budget indefinitely.
const chargedProgress = 4 << 10

// progressed reports whether this many new bytes restart the read timeout.
func (u *Upload) progressed(bytes int) bool {
	return !u.rejected && (u.share == nil || bytes >= chargedProgress)
}

// bodyReader reads the input after a head. A body may take any time as long as it makes progress.
// Callers never read beyond the announced body, so EOF is always unexpected.
type bodyReader struct {
	c      *Conn
	upload *Upload

	// Both count since the last progress. Time spent waiting for memory is not included.
	waited  time.Duration
	arrived int
}

// Read returns the bytes that were read ahead, and then reads from the connection.
func (r *bodyReader) Read(b []byte) (int, error) {
	if n := r.c.ahead.take(b); n > 0 {
		return n, nil
	}
	began := time.Now()
	if err := r.c.SetReadDeadline(began.Add(r.upload.bodies.ReadTimeout - r.waited)); err != nil {
		return 0, err
	}
	n, err := r.c.Conn.Read(b)
	r.arrived += n
	if r.upload.progressed(r.arrived) {
		r.waited, r.arrived = 0, 0
	} else {
		r.waited += time.Since(began)
	}
	switch {
	case n > 0:
		return n, nil // the next read returns any error again
	case err == io.EOF:
		return 0, io.ErrUnexpectedEOF
	}
	return 0, err
}
