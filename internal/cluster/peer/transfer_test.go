package peer

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"gotest.tools/v3/assert"
)

// files maps names to contents.
type files map[string]string

func (f files) size() (total int64) {
	for _, data := range f {
		total += int64(len(data))
	}
	return total
}

func (f files) writeTo(t testing.TB, dir string) {
	for name, data := range f {
		path := filepath.Join(dir, name)
		assert.NilError(t, os.MkdirAll(filepath.Dir(path), dirMode))
		assert.NilError(t, os.WriteFile(path, []byte(data), fileMode))
	}
}

func readFiles(t testing.TB, dir string) files {
	found := files{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		found[name] = string(data)
		return err
	})
	assert.Assert(t, err == nil || errors.Is(err, fs.ErrNotExist), err)
	return found
}

// recorder is a Receiver that notes its calls.
type recorder struct {
	header, trailer string
	progress        int64
	finished        bool
	begin, finish   func() error // optional
	expect          func() error // optional
}

func (r *recorder) Begin(header []byte) error { r.header = string(header); return call(r.begin) }
func (r *recorder) Expect(int64) error        { return call(r.expect) }
func (r *recorder) Progress(bytes int64)      { r.progress = bytes }
func (r *recorder) Finish(trailer []byte) error {
	r.trailer, r.finished = string(trailer), true
	return call(r.finish)
}

func call(f func() error) error {
	if f == nil {
		return nil
	}
	return f()
}

// meteredConn counts the bytes written to it. It breaks after limit bytes, unless limit is 0.
type meteredConn struct {
	net.Conn
	limit   int64
	written atomic.Int64
}

func (c *meteredConn) Write(p []byte) (int, error) {
	allowed := int64(len(p))
	if c.limit > 0 {
		allowed = min(allowed, c.limit-c.written.Load())
	}
	n, err := c.Conn.Write(p[:allowed])
	c.written.Add(int64(n))
	if n < len(p) {
		return n, errors.Join(err, io.ErrShortWrite, c.Close())
	}
	return n, err
}

// receiveFromPipe starts Receive and returns the sender's end of its connection.
func receiveFromPipe(dir string, h Receiver) (conn *meteredConn, wait func() error) {
	near, far := net.Pipe()
	done := make(chan error, 1)
	go func() { done <- Receive(far, dir, h) }()
	return &meteredConn{Conn: near}, func() error { return <-done }
}

func send(conn net.Conn, f files, bytesPerSecond int) error {
	s, err := NewSender(conn, []byte("header"), NewLimiter(bytesPerSecond))
	if err != nil {
		return err
	}
	defer s.Close()
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if err := s.Add(name, int64(len(f[name])), strings.NewReader(f[name])); err != nil {
			return err
		}
	}
	return s.Finish([]byte("trailer"))
}

// mustTransfer checks a whole transfer, and returns how many bytes the sender wrote.
func mustTransfer(t *testing.T, dir string, f files) int64 {
	t.Helper()
	var atFinish files
	h := &recorder{finish: func() error { atFinish = readFiles(t, dir); return nil }}
	conn, wait := receiveFromPipe(dir, h)
	assert.NilError(t, errors.Join(send(conn, f, 0), wait()))
	assert.Assert(t, maps.Equal(atFinish, f), "got the files %v", slices.Sorted(maps.Keys(atFinish)))
	assert.Equal(t, h.header+" "+h.trailer, "header trailer")
	assert.Equal(t, h.progress, f.size())
	return conn.written.Load()
}

func TestFilesOfAnySizeArrive(t *testing.T) {
	mustTransfer(t, filepath.Join(t.TempDir(), "new"), files{})
	mustTransfer(t, filepath.Join(t.TempDir(), "new"), files{
		"empty": "", "a/b/c": "x", "chunk": strings.Repeat("c", maxChunk), "a/large": strings.Repeat("0123456", syncBytes/6),
	})
}

func TestCL13BrokenTransferKeepsCompleteFilesAndResumes(t *testing.T) {
	f := files{"a": strings.Repeat("a", 40), "d/b": strings.Repeat("b", 50), "d/c": strings.Repeat("c", 60)}
	whole := mustTransfer(t, t.TempDir(), f)
	counts := map[int]bool{}
	for limit := int64(1); limit < whole; limit += 3 {
		dir, h := t.TempDir(), &recorder{}
		conn, wait := receiveFromPipe(dir, h)
		conn.limit = limit
		assert.Assert(t, send(conn, f, 0) != nil)
		assert.Assert(t, wait() != nil && !h.finished, "break at byte %d", limit)
		kept := readFiles(t, dir)
		for name, data := range kept {
			assert.Equal(t, data, f[name], "break at byte %d", limit)
		}
		counts[len(kept)] = true
		resumed := mustTransfer(t, dir, f)
		assert.Assert(t, resumed <= whole-kept.size(), "break at byte %d: %d of %d bytes were sent again", limit, resumed, whole)
	}
	assert.Equal(t, len(counts), len(f)+1, "breaks left none, some and all of the files")
}

func TestLeftoversAreReplacedOrDeleted(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	files{"same-size": "old", "longer": "old", "stale/file": "old", "d/stale": "old", "now-dir": "old", "now-file/x": "old", partialName: "old"}.writeTo(t, dir)
	assert.NilError(t, os.Symlink(outside, filepath.Join(dir, "link")))
	mustTransfer(t, dir, files{"same-size": "new", "longer": "older", "d/new": "new", "now-dir/x": "new", "now-file": "new", "link/x": "new"})
	_, err := os.Stat(filepath.Join(dir, "stale"))
	assert.ErrorIs(t, err, fs.ErrNotExist)
	assert.Equal(t, len(readFiles(t, outside)), 0)
}

func TestReaderThatCannotSeekReplacesAChangedFile(t *testing.T) {
	dir := t.TempDir()
	files{"a": "old"}.writeTo(t, dir)
	conn, wait := receiveFromPipe(dir, &recorder{})
	s, err := NewSender(conn, nil, NewLimiter(0))
	assert.NilError(t, err)
	defer s.Close()
	assert.NilError(t, errors.Join(s.Add("a", 3, bytes.NewBufferString("new, and more")), s.Finish(nil), wait()))
	assert.DeepEqual(t, readFiles(t, dir), files{"a": "new"})
}

func TestFinishMayRenameTheDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stage")
	conn, wait := receiveFromPipe(dir, &recorder{finish: func() error { return os.Rename(dir, dir+".done") }})
	assert.NilError(t, errors.Join(send(conn, files{"a": "1"}, 0), wait()))
	assert.DeepEqual(t, readFiles(t, filepath.Dir(dir)), files{"stage.done/a": "1"})
}

func TestReceiversErrorsAreTheVerdict(t *testing.T) {
	dir, refusal := filepath.Join(t.TempDir(), "stage"), errors.New("busy\nwith another")
	conn, wait := receiveFromPipe(dir, &recorder{begin: func() error { return refusal }})
	assert.ErrorContains(t, send(conn, files{"a": "1"}, 0), "busy\uFFFDwith another")
	assert.ErrorIs(t, wait(), refusal)
	_, err := os.Stat(dir)
	assert.ErrorIs(t, err, fs.ErrNotExist)

	conn, wait = receiveFromPipe(dir, &recorder{expect: func() error { return refusal }})
	assert.ErrorContains(t, send(conn, files{"a": "1"}, 0), "with another")
	assert.ErrorIs(t, wait(), refusal)
	assert.Equal(t, len(readFiles(t, dir)), 0)

	conn, wait = receiveFromPipe(dir, &recorder{finish: func() error { return refusal }})
	assert.ErrorContains(t, send(conn, files{"a": "1"}, 0), "with another")
	assert.ErrorIs(t, wait(), refusal)
}

func TestVerdictReachesASenderThatIsStillWritingOverTCP(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.NilError(t, err)
	near, err := net.Dial("tcp", l.Addr().String())
	assert.NilError(t, err)
	far, err := l.Accept()
	assert.NilError(t, errors.Join(err, l.Close()))
	dir, done := t.TempDir(), make(chan error)
	go func() { done <- Receive(far, dir, &recorder{}) }()
	assert.ErrorContains(t, send(near, files{"a": "", "a/b": strings.Repeat("b", 16<<20)}, 0), "both a file and a directory")
	assert.ErrorContains(t, <-done, "both a file and a directory")
}

func TestFailedAddFailsTheTransfer(t *testing.T) {
	f := func(name string, size int64, r io.Reader, want string) {
		t.Helper()
		h := &recorder{}
		conn, wait := receiveFromPipe(t.TempDir(), h)
		s, err := NewSender(conn, nil, NewLimiter(0))
		assert.NilError(t, err)
		defer s.Close()
		assert.ErrorContains(t, s.Add(name, size, r), want)
		assert.ErrorContains(t, s.Finish(nil), want)
		assert.Assert(t, wait() != nil && !h.finished)
	}
	f("short", 5, strings.NewReader("1234"), "unexpected EOF")
	f("unreadable", 5, iotest.ErrReader(errors.New("bad sector")), "bad sector")
	f("negative", -1, nil, "negative size")
	f("../up", 0, nil, "not a clean")
}

// The remaining tests run on a simulated clock, and fail if a goroutine is left behind.

func TestSlowStepsAreKeptAlive(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		slow := func() error { time.Sleep(10 * time.Minute); return nil }
		step := func() error { time.Sleep(stallLimit - time.Second); return nil }
		conn, wait := receiveFromPipe(dir, &recorder{begin: step, expect: step, finish: step})
		s, err := NewSender(conn, nil, NewLimiter(0))
		assert.NilError(t, err)
		defer s.Close()
		assert.NilError(t, errors.Join(slow(), s.Add("a", 1, strings.NewReader("1")), s.Add("b", 1, strings.NewReader("2"))))
		assert.NilError(t, errors.Join(slow(), s.Finish(nil), wait()))
	})
}

func TestCL31ReceiverThatHangsIsGivenUp(t *testing.T) {
	hang := func() error { time.Sleep(time.Hour); return nil }
	f := func(h *recorder, want time.Duration) {
		t.Helper()
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			conn, wait := receiveFromPipe(dir, h)
			assert.ErrorIs(t, send(conn, files{"a": strings.Repeat("a", 3*slowestCheck)}, 0), errStalled)
			assert.Equal(t, time.Since(start), want)
			assert.Assert(t, wait() != nil)
		})
	}
	f(&recorder{begin: hang}, stallLimit)
	f(&recorder{expect: hang}, stallLimit)
	f(&recorder{finish: hang}, stallLimit+3*time.Second)
}

func TestSilentPeerFailsTheTransfer(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		silent := func() net.Conn {
			near, far := net.Pipe()
			go io.Copy(io.Discard, far) //nolint:errcheck // ends when near is closed
			return near
		}
		_, err := NewSender(silent(), nil, NewLimiter(0))
		assert.ErrorContains(t, err, "silent for 30s")
		assert.ErrorContains(t, Receive(silent(), dir, &recorder{}), "silent for 30s")
	})
}

func TestOnlySentBytesAreThrottled(t *testing.T) {
	dir, f := t.TempDir(), files{"a": strings.Repeat("a", 60_000), "b": strings.Repeat("b", 41_000)}
	synctest.Test(t, func(t *testing.T) {
		for _, want := range []time.Duration{100 * time.Second, 0} { // The first second's bytes go at once.
			start := time.Now()
			conn, wait := receiveFromPipe(dir, &recorder{})
			assert.NilError(t, errors.Join(send(conn, f, 1000), wait()))
			assert.Equal(t, time.Since(start).Round(time.Second), want)
		}
	})
}

func TestCloseInterruptsAThrottledAdd(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		conn, wait := receiveFromPipe(dir, &recorder{})
		s, err := NewSender(conn, nil, NewLimiter(1))
		assert.NilError(t, err)
		time.AfterFunc(2500*time.Millisecond, s.Close)
		assert.ErrorIs(t, s.Add("a", 10, strings.NewReader("0123456789")), errClosed)
		assert.Assert(t, wait() != nil)
	})
	assert.Equal(t, len(readFiles(t, dir)), 0)
}
