package store

import (
	"bytes"
	"io"
	"log/slog"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"gotest.tools/v3/assert"
)

// countedReader counts its reads, and fails them with err if that is set.
type countedReader struct {
	io.ReaderAt
	reads int
	err   error
}

func (c *countedReader) ReadAt(b []byte, at int64) (int, error) {
	if c.reads++; c.err != nil {
		return 0, c.err
	}
	return c.ReaderAt.ReadAt(b, at)
}

func TestReadAheadReturnsTheBytesAndErrorsOfItsFileInFewReads(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	content := make([]byte, 20*readAheadBytes)
	for i := range content {
		content[i] = byte(random.Uint32())
	}
	file := &countedReader{ReaderAt: bytes.NewReader(content)}
	r := &readAhead{file: file}
	read := func(at, n int) error {
		b := make([]byte, n)
		got, err := r.ReadAt(b, int64(at))
		assert.Assert(t, err != nil || got == n && bytes.Equal(b, content[at:at+n]), "%d bytes at %d", n, at)
		return err
	}
	for at := 0; at < len(content)/2; at += 64 {
		assert.NilError(t, read(at, 64))
		assert.NilError(t, read(len(content)/2+at, 64))
	}
	assert.Equal(t, file.reads, 20)
	for range 2000 {
		at, n := random.IntN(len(content)), 1+random.IntN(readAheadBytes/2)
		assert.Equal(t, read(at, n) == nil, at+n <= len(content))
	}
	r, file.err = &readAhead{file: file}, io.ErrClosedPipe
	assert.ErrorIs(t, read(0, 1), file.err)
}

// badSector is a file that cannot be read from a position on.
type badSector struct {
	io.ReaderAt
	from int64
}

func (f badSector) ReadAt(b []byte, at int64) (int, error) {
	if at+int64(len(b)) > f.from {
		return 0, syscall.EIO
	}
	return f.ReaderAt.ReadAt(b, at)
}

func TestReadAheadFailsOnlyTheReadsThatReachABadSector(t *testing.T) {
	var logged bytes.Buffer
	files := &segmentFiles{log: slog.New(slog.NewTextHandler(&logged, nil))}
	r := files.readAhead(badSector{bytes.NewReader(bytes.Repeat([]byte("run"), readAheadBytes)), 4096})
	b := make([]byte, 3)
	_, err := r.ReadAt(b, 4092)
	assert.NilError(t, err)
	assert.Equal(t, string(b), "run")
	assert.Assert(t, strings.Contains(logged.String(), syscall.EIO.Error()), "the error of the window is dropped")
	_, err = r.ReadAt(b, 4095)
	assert.ErrorIs(t, err, syscall.EIO)
}
