package httpx

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"time"

	"queend/api/internal/transport"
	"queend/api/wire"
)

// StreamChunk is how many bytes of a response are buffered before they are sent. A response that
// fits in one chunk has a Content-Length and can still be replaced by an error.
const StreamChunk = 1 << 20

// Output builds a JSON response that is sent in chunks while it is written.
type Output struct {
	Buf  []byte
	send func(chunk []byte) bool // returns false if the client has gone
}

var errClientGone = errors.New("the client has gone")

// Write appends the encoder's output.
func (o *Output) Write(p []byte) (int, error) {
	o.Buf = append(o.Buf, p...)
	return len(p), nil
}

// Text appends literal JSON.
func (o *Output) Text(s string) { o.Buf = append(o.Buf, s...) }

// Value appends a value as encoding/json writes it.
func (o *Output) Value(v any) {
	if err := wire.Encode(o, v); err != nil {
		panic(fmt.Sprintf("api: %T has no JSON: %v", v, err))
	}
}

// Open appends an object without its closing brace, so that more members can follow.
func (o *Output) Open(object any) {
	o.Value(object)
	o.Buf = o.Buf[:len(o.Buf)-1]
}

// Close appends the members of object to the open object, and closes it.
func (o *Output) Close(object any) {
	at := len(o.Buf)
	o.Value(object)
	o.Buf[at] = ','
}

// Next starts an array element or object member. It first sends the buffer if that is full.
func (o *Output) Next() error {
	last := o.Buf[len(o.Buf)-1]
	if len(o.Buf) >= StreamChunk {
		if !o.send(o.Buf) {
			return errClientGone
		}
		o.Buf = o.Buf[:0]
	}
	if last != '[' && last != '{' {
		o.Buf = append(o.Buf, ',')
	}
	return nil
}

// AppendEach appends one element per row to the open array.
func AppendEach[T any](o *Output, rows []T, element func(dst []byte, row *T) []byte) error {
	for i := range rows {
		if err := o.Next(); err != nil {
			return err
		}
		o.Buf = element(o.Buf, &rows[i])
	}
	return nil
}

// EncodeEach is AppendEach for elements that encoding/json writes.
func EncodeEach[T, E any](o *Output, rows []T, element func(row *T) E) error {
	for i := range rows {
		if err := o.Next(); err != nil {
			return err
		}
		o.Value(element(&rows[i]))
	}
	return nil
}

// Stream sends a JSON response of any length in bounded memory, with status 200 unless the handler has set
// another. write runs as a coroutine, and for a long response it continues after the handler has returned, so
// it must not use the request's Ctx, query or body.
//
// An invalid parameter is refused before write runs. StatementTimeout applies until the first chunk. An
// error before then becomes an error response; after it, the connection is closed without the final chunk.
func (r *Request) Stream(operation string, write func(ctx context.Context, o *Output) error) {
	if err := r.Query.Err(); err != nil {
		r.Refuse(err, operation)
		return
	}
	ctx, cancel := context.WithCancel(r.scopedContext())
	deadline := time.AfterFunc(r.TimeLeft(r.Server.StatementTimeout), cancel)
	defer deadline.Stop()
	body := &streamBody{conn: r.Ctx.Conn(), cancel: cancel}
	body.next, body.stop = iter.Pull(func(yield func([]byte) bool) {
		o := &Output{send: yield}
		if body.err = write(ctx, o); body.err == nil {
			body.err = io.EOF
			yield(o.Buf)
		}
	})
	body.chunk, _ = body.next()
	switch body.err {
	case nil:
		log, id := r.Server.Log, r.ID()
		body.failed = func(err error) { log.Error("an answer broke off", "request", id, "operation", operation, "error", err) }
		if !r.deadline.IsZero() && !r.Route.Is(Awaits) {
			b, timeout := r.Broker, r.Server.StatementTimeout
			body.confirm = func() error {
				limited, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				return b.Confirm(limited)
			}
		}
		r.Ctx.SetContentType("application/json")
		r.Ctx.SetBodyStream(body, -1)
		return
	case io.EOF:
		r.WriteJSON(r.Ctx.Response.StatusCode(), func(dst []byte) []byte { return append(dst, body.chunk...) })
	default:
		r.Refuse(body.err, operation)
	}
	body.end()
}

// streamBody is the rest of a long response. fasthttp reads and closes it.
type streamBody struct {
	conn    net.Conn
	next    func() ([]byte, bool)
	stop    func()
	cancel  context.CancelFunc
	failed  func(error)
	confirm func() error // on a member of a cluster, holds back each chunk after the first (CL14)
	chunk   []byte       // not read yet
	err     error        // nil if another chunk follows, otherwise io.EOF or the failure
}

// Read restarts the write timeout for each chunk, so a client that keeps reading is not cut off.
func (b *streamBody) Read(p []byte) (int, error) {
	if len(b.chunk) == 0 && b.err == nil {
		if b.chunk, _ = b.next(); b.confirm != nil && len(b.chunk) > 0 {
			if err := b.confirm(); err != nil {
				b.chunk, b.err = nil, err
			}
		}
		if b.err != nil && b.err != io.EOF {
			b.failed(b.err)
		}
		if err := b.conn.SetWriteDeadline(time.Now().Add(transport.WriteTimeout)); err != nil {
			return 0, err
		}
	}
	if len(b.chunk) == 0 {
		return 0, b.err
	}
	n := copy(p, b.chunk)
	b.chunk = b.chunk[n:]
	return n, nil
}

func (b *streamBody) Close() error {
	b.end()
	return nil
}

func (b *streamBody) end() {
	b.cancel()
	b.stop()
}
