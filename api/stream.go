package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"time"
)

// streamChunk is how many bytes of an answer are collected before they are sent. An
// answer that is no longer has a Content-Length, and can still become an error.
const streamChunk = 1 << 20

// output is a JSON answer that is sent while it is written.
type output struct {
	buf     []byte
	send    func(chunk []byte) bool // false: the client has gone
	encoder *json.Encoder
}

var errClientGone = errors.New("the client has gone")

// Write lets encoder append to the answer.
func (o *output) Write(p []byte) (int, error) {
	o.buf = append(o.buf, bytes.TrimSuffix(p, []byte("\n"))...)
	return len(p), nil
}

// text appends literal JSON.
func (o *output) text(s string) { o.buf = append(o.buf, s...) }

// value appends a value as encoding/json writes it.
func (o *output) value(v any) {
	if o.encoder == nil {
		o.encoder = json.NewEncoder(o)
		o.encoder.SetEscapeHTML(false)
	}
	if err := o.encoder.Encode(v); err != nil {
		panic(fmt.Sprintf("api: %T has no JSON: %v", v, err))
	}
}

// open appends an object without its closing brace, so that more members can follow.
func (o *output) open(object any) {
	o.value(object)
	o.buf = o.buf[:len(o.buf)-1]
}

// close appends the members of an object to one that is open, and closes that.
func (o *output) close(object any) {
	at := len(o.buf)
	o.value(object)
	o.buf[at] = ','
}

// next begins an element of an array or a member of an object, and first sends what has
// been collected if that is enough.
func (o *output) next() error {
	last := o.buf[len(o.buf)-1]
	if len(o.buf) >= streamChunk {
		if !o.send(o.buf) {
			return errClientGone
		}
		o.buf = o.buf[:0]
	}
	if last != '[' && last != '{' {
		o.buf = append(o.buf, ',')
	}
	return nil
}

// appendEach adds an element to the open array for each row, with an append function.
func appendEach[T any](o *output, rows []T, element func(dst []byte, row *T) []byte) error {
	for i := range rows {
		if err := o.next(); err != nil {
			return err
		}
		o.buf = element(o.buf, &rows[i])
	}
	return nil
}

// encodeEach is appendEach for elements that encoding/json writes.
func encodeEach[T, E any](o *output, rows []T, element func(row *T) E) error {
	for i := range rows {
		if err := o.next(); err != nil {
			return err
		}
		o.value(element(&rows[i]))
	}
	return nil
}

// stream answers with JSON of any length in bounded memory. write runs as a coroutine,
// and for a long answer it continues after the handler has returned: it must not use the
// request's context, query or body.
//
// The deadline of management calls applies until the first chunk. An error before that is
// answered as usual; after it, the connection is closed without the last chunk.
func (r *request) stream(status int, operation string, write func(ctx context.Context, o *output) error) {
	ctx, cancel := context.WithCancel(context.Background())
	deadline := time.AfterFunc(r.server.statementTimeout, cancel)
	defer deadline.Stop()
	body := &streamBody{conn: r.ctx.Conn(), cancel: cancel}
	body.next, body.stop = iter.Pull(func(yield func([]byte) bool) {
		o := &output{send: yield}
		if body.err = write(ctx, o); body.err == nil {
			body.err = io.EOF
			yield(o.buf)
		}
	})
	body.chunk, _ = body.next()
	switch body.err {
	case nil:
		log, id := r.server.log, r.id()
		body.failed = func(err error) { log.Error("an answer broke off", "request", id, "operation", operation, "error", err) }
		r.ctx.SetStatusCode(status)
		r.ctx.SetContentType("application/json")
		r.ctx.SetBodyStream(body, -1)
		return
	case io.EOF:
		r.writeJSON(status, func(dst []byte) []byte { return append(dst, body.chunk...) })
	default:
		r.refuse(body.err, operation)
	}
	body.end()
}

// streamBody is the rest of a long answer. The server reads and closes it.
type streamBody struct {
	conn   net.Conn
	next   func() ([]byte, bool)
	stop   func()
	cancel context.CancelFunc
	failed func(error)
	chunk  []byte // not read yet
	err    error  // what follows the chunk: nil for another one, else io.EOF or a failure
}

// Read starts the write timeout anew for each chunk, so a client that keeps reading is
// not cut off.
func (b *streamBody) Read(p []byte) (int, error) {
	if len(b.chunk) == 0 && b.err == nil {
		if b.chunk, _ = b.next(); b.err != nil && b.err != io.EOF {
			b.failed(b.err)
		}
		if err := b.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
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
