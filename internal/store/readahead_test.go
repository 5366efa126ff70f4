package store

import (
	"bytes"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/segment"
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
	files, logged := filesWithLog()
	r := files.readAhead(file)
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
	r, file.err = files.readAhead(file), engine.ErrRetired
	assert.ErrorIs(t, read(0, 1), file.err)
	assert.Equal(t, logged.String(), "")
}

func filesWithLog() (*segmentFiles, *bytes.Buffer) {
	var logged bytes.Buffer
	return newSegmentFiles(nil, slog.New(slog.NewTextHandler(&logged, nil))), &logged
}

// readError is the error of a disk that cannot read a sector.
var readError = &os.PathError{Op: "read", Path: "1.seg", Err: syscall.EIO}

// badSector is a file that cannot be read from a position on.
type badSector struct {
	io.ReaderAt
	from int64
}

func (f badSector) ReadAt(b []byte, at int64) (int, error) {
	if at+int64(len(b)) > f.from {
		return 0, readError
	}
	return f.ReaderAt.ReadAt(b, at)
}

func TestReadAheadFailsOnlyTheReadsThatReachABadSector(t *testing.T) {
	files, logged := filesWithLog()
	r := files.readAhead(badSector{bytes.NewReader(bytes.Repeat([]byte("run"), readAheadBytes)), 4096})
	b := make([]byte, 3)
	_, err := r.ReadAt(b, 4092)
	assert.NilError(t, err)
	assert.Equal(t, string(b), "run")
	assert.Assert(t, strings.Contains(logged.String(), syscall.EIO.Error()), "the error of the window is dropped")
	_, err = r.ReadAt(b, 4095)
	assert.ErrorIs(t, err, syscall.EIO)
}

// failingReader fails each read with the next of its errors.
type failingReader struct{ errs []error }

func (f *failingReader) ReadAt([]byte, int64) (int, error) {
	err := f.errs[0]
	f.errs = f.errs[1:]
	return 0, err
}

func TestReadAheadLogsTheErrorOfItsWindowIfTheReadFailsWithAnother(t *testing.T) {
	files, logged := filesWithLog()
	_, err := files.readAhead(&failingReader{[]error{readError, engine.ErrRetired}}).ReadAt(make([]byte, 1), 0)
	assert.ErrorIs(t, err, engine.ErrRetired)
	assert.Assert(t, strings.Contains(logged.String(), readError.Error()), logged)
}

// A salvage continues without the partitions that it cannot read, so only the log shows their errors.
func TestEachUnreadableSegmentFileIsLoggedOnce(t *testing.T) {
	files, logged := filesWithLog()
	for _, id := range []queend.FileID{1, 2, 1} {
		assert.ErrorIs(t, files.noted(id, readError), syscall.EIO)
	}
	assert.Equal(t, strings.Count(logged.String(), readError.Error()), 2)
	files.dir = new(datadir.Dir)
	for range 2 {
		assert.ErrorIs(t, files.noted(1, segment.ErrDamaged), segment.ErrDamaged)
	}
	assert.Equal(t, strings.Count(logged.String(), "a segment file is damaged"), 1)
}
