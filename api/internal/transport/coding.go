package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/valyala/fasthttp"
)

// Coding is a Content-Encoding that a request body may have.
type Coding struct {
	name     string
	memory   int // most bytes that one decoder holds
	decoders sync.Pool
}

// decoder is what gzip.Reader and zstd.Decoder have in common.
type decoder interface {
	io.Reader
	Reset(from io.Reader) error
}

// zstdWindow is the largest window that HTTP allows for zstd (RFC 9659).
const zstdWindow = 8 << 20

var (
	GzipCoding = &Coding{name: "gzip", memory: 64 << 10, decoders: sync.Pool{New: func() any { return new(gzip.Reader) }}}
	ZstdCoding = &Coding{name: "zstd", memory: zstdWindow + 2<<20, decoders: sync.Pool{New: newZstdDecoder}}
)

// newZstdDecoder returns a decoder that starts no goroutine, and so need not be closed.
func newZstdDecoder() any {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(zstdWindow))
	if err != nil {
		panic("api: options of the zstd decoder: " + err.Error())
	}
	return d
}

// CodingError reports a body that is not valid in its Content-Encoding.
type CodingError struct {
	name  string
	cause error
}

// Error returns the message for the client.
func (e *CodingError) Error() string {
	if errors.Is(e.cause, zstd.ErrWindowSizeExceeded) || errors.Is(e.cause, zstd.ErrDecoderSizeExceeded) {
		return "the zstd window is larger than 8 MiB; compress with a level of at most 19"
	}
	return fmt.Sprintf("not valid %s, as Content-Encoding says: %v", e.name, e.cause)
}

// inflate decompresses a complete body. Meanwhile the request is also charged for the compressed
// bytes and the decoder.
func (u *Upload) inflate(compressed []byte, with *Coding) ([]byte, error) {
	u.kept = cap(compressed) + with.memory
	if err := u.charge(0, false); err != nil {
		return nil, err
	}
	d := with.decoders.Get().(decoder) // the pool holds nothing else
	defer with.decoders.Put(d)
	from := bytes.NewReader(compressed)
	defer from.Reset(nil) // the pooled decoder must not keep the bytes alive
	var body []byte
	err := d.Reset(from)
	if err == nil {
		body, err = u.fill(make([]byte, 0, min(8*len(compressed), SmallBody)), d, u.bodies.MaxBytes)
	}
	switch {
	case errors.Is(err, ErrOverBudget) || errors.Is(err, fasthttp.ErrBodyTooLarge):
		return nil, err
	case err != nil:
		return nil, &CodingError{with.name, err}
	}
	u.kept = 0
	return body, u.charge(cap(body), false)
}
