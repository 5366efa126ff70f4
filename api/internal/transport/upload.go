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

// Upload reads the body of one request that is served by a goroutine.
//
// fasthttp would allocate the announced length before the handler runs, and give the
// whole body one deadline. Its streaming mode avoids both, but keeps a read buffer for
// every idle connection and every parked pop. So fasthttp is given the head only (see
// conn.Read) and is told that there is no body (see HideBody), and the handler reads the
// body from the connection once it has accepted the head.
type Upload struct {
	bodies   *Bodies
	ctx      *fasthttp.RequestCtx
	Length   int    // announced, or ChunkedLength
	Expects  bool   // the client waits for 100 Continue
	share    *Share // nil while the body is small
	rejected bool   // for its head; the body is dropped
	kept     int    // bytes that are held beside the buffer being filled
}

// ChunkedLength is what fasthttp gives as the length of a body in chunks.
const ChunkedLength = -1

// These headers carry what HideBody takes out of a head. A client cannot send them,
// because a name on the wire has no colon.
const (
	LengthHeader = ":length"
	expectHeader = ":expect"
)

// HideBody is called by fasthttp between the head of a request and its body.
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
		u.Length, _ = strconv.Atoi(string(text)) //nolint:errcheck // hideBody has written it
		u.Expects = len(ctx.Request.Header.Peek(expectHeader)) > 0
	}
	return u
}

var ErrOverBudget = errors.New("no room for the body")

// PooledBody is the largest buffer that goes back to fasthttp's pool.
const PooledBody = 1 << 20

// Read makes the body, inflated if it has a coding, that of the request. After an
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
		body = nil // a large buffer from the pool is only for a body of about its size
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

// Skip passes over the body of a request that was refused for its head, and takes no
// memory for it. Many clients read no answer before they have sent everything. It
// reports whether the connection can be used for another request.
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

// consume gives the body to use, which must read it to its end or fail.
func (u *Upload) consume(use func(from io.Reader) error) error {
	c := Underlying(u.ctx.Conn())
	wire := &bodyReader{c: c, upload: u, waited: c.loopWait}
	c.loopWait = 0
	if u.Length != ChunkedLength {
		body := io.LimitedReader{R: wire, N: int64(u.Length)}
		return use(&body)
	}
	// Chunks are decoded by fasthttp, into a request of their own: trailers must not
	// become headers of the request that has been accepted.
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

// fill reads from to its end into buffer, which it doubles as needed, and charges the
// request for each size before it is allocated. More than most bytes are an error.
func (u *Upload) fill(buffer []byte, from io.Reader, limit int) ([]byte, error) {
	large := u.Length > LargeBody
	if err := u.charge(cap(buffer), large); err != nil {
		return nil, err
	}
	for {
		if len(buffer) == cap(buffer) {
			size := max(2*cap(buffer), SmallBody)
			if size >= limit || large && limit == u.Length && 2*size >= limit { // the last doubling would be garbage at once
				size = limit + 1 // the last read finds the end, or that there is too much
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

// charge waits until the request may hold a buffer of this size. A request moves to the
// budget of large bodies once, and never back.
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

// Release drops the body and gives its room back.
func (u *Upload) Release() {
	u.ctx.Request.ResetBody()
	u.share.Release()
}

// chargedProgress is what an upload that holds room must bring within each read
// time-out. A byte now and then must not keep the room from others for ever.
const chargedProgress = 4 << 10

// progressed reports whether so many bytes earn the upload another read time-out.
func (u *Upload) progressed(bytes int) bool {
	return !u.rejected && (u.share == nil || bytes >= chargedProgress)
}

// bodyReader reads what follows a head. A body may take any time, as long as it makes
// progress. The reader is not asked for more than the request has announced, so the end
// of the connection is always unexpected.
type bodyReader struct {
	c      *Conn
	upload *Upload

	// Since the last progress. Time spent waiting for room is not the client's.
	waited  time.Duration
	arrived int
}

// Read returns what was read ahead, and then what the client sends.
func (r *bodyReader) Read(b []byte) (int, error) {
	if n := r.c.ahead.take(b); n > 0 {
		return n, nil
	}
	began := time.Now()
	if err := r.c.SetReadDeadline(began.Add(r.upload.bodies.ReadTimeout - r.waited)); err != nil {
		return 0, err
	}
	n, err := r.c.Conn.Read(b)
	if r.arrived += n; r.upload.progressed(r.arrived) {
		r.waited, r.arrived = 0, 0
	} else {
		r.waited += time.Since(began)
	}
	switch {
	case n > 0:
		return n, nil // an error that came with these bytes comes again
	case err == io.EOF:
		return 0, io.ErrUnexpectedEOF
	}
	return 0, err
}
