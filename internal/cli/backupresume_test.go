package cli

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"queend/api"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/engine"
)

// cutter is a proxy that truncates responses after a number of bytes; 0 means never.
type cutter struct {
	limit, passed atomic.Int64
}

func (c *cutter) front(t *testing.T, to string) string {
	t.Helper()
	behind, err := url.Parse(to)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(behind)
	proxy.ModifyResponse = func(resp *http.Response) error {
		c.passed.Store(0)
		resp.Body = &cut{resp.Body, c}
		return nil
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if recover() != nil { // the proxy aborts a response by panicking
				panic(http.ErrAbortHandler)
			}
		}()
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	return front.URL
}

type cut struct {
	io.ReadCloser
	c *cutter
}

func (b *cut) Read(p []byte) (int, error) {
	if limit := b.c.limit.Load(); limit > 0 && b.c.passed.Load() >= limit {
		return 0, io.ErrUnexpectedEOF
	} else if limit > 0 {
		p = p[:min(int64(len(p)), limit-b.c.passed.Load())]
	}
	n, err := b.ReadCloser.Read(p)
	b.c.passed.Add(int64(n))
	return n, err
}

// fill pushes some messages that do not compress.
func (s *testBroker) fill(rnd *rand.Rand, queue string) {
	args := []string{"push", queue}
	for range 30 {
		text := make([]byte, 1500)
		for i := range text {
			text[i] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+/"[rnd.IntN(64)]
		}
		args = append(args, fmt.Sprintf("%q", text))
	}
	s.stdoutOf(exit.OK, args...)
}

// backupWhenFree runs backup and returns its output. It tries again while the broker is busy with
// an earlier backup, whose cut connection it has not noticed yet.
func (s *testBroker) backupWhenFree(code int, from, to string) string {
	s.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		var said strings.Builder
		got := run(&command.Console{Stdout: &said, Stderr: &said}, []string{"backup", from, to})
		if strings.Contains(said.String(), "another backup is being made") && time.Now().Before(deadline) {
			continue
		}
		if got != code {
			s.Fatalf("backup: exit %d, want %d\n%s", got, code, &said)
		}
		return said.String()
	}
}

func TestAnInterruptedBackupResumes(t *testing.T) {
	// A merge in the background would replace the files that an attempt has kept.
	s, rnd := newTestBrokerWith(t, engine.Config{Now: newClock(), Manual: true}, api.Config{}), rand.New(rand.NewPCG(1, 2))
	dir := t.TempDir()
	var c cutter
	front := c.front(t, s.url)
	for _, queue := range []string{"a", "b", "c"} { // each in a segment of its own
		s.fill(rnd, queue)
		s.stdoutOf(exit.OK, "backup", s.url, filepath.Join(dir, "of-"+queue))
	}
	whole, err := os.Stat(filepath.Join(dir, "of-c"))
	if err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(dir, "out")
	for _, limit := range []int64{whole.Size() * 6 / 10, whole.Size() * 5 / 10} {
		c.limit.Store(limit)
		if said := s.backupWhenFree(exit.Failure, front, out); !strings.Contains(said, "segment files are kept in "+out+".part") ||
			!strings.Contains(said, "use the URL of the leader") {
			t.Fatalf("cut at %d of %d bytes: %s", limit, whole.Size(), said)
		}
		if _, err := os.Stat(out); err == nil {
			t.Fatal("a backup that is not whole has the name of one")
		}
	}
	c.limit.Store(0)
	if said := s.backupWhenFree(exit.OK, front, out); !strings.Contains(said, "fetched before") {
		t.Errorf("%s", said)
	}
	if passed := c.passed.Load(); passed > whole.Size()*7/10 {
		t.Errorf("%d of %d bytes were fetched once more", passed, whole.Size())
	}
	left, err := filepath.Glob(filepath.Join(dir, "out*"))
	if err != nil || len(left) != 1 {
		t.Errorf("%v left, %v", left, err)
	}
	s.stdoutOf(exit.OK, "restore", "-check", out)
	restored := filepath.Join(dir, "restored")
	s.stdoutOf(exit.OK, "restore", out, restored)
	b := openBroker(t, restored)
	defer b.Close(t.Context())
	// Each later backup flushes the audit entry of the one before it into one more file.
	if n := b.Telemetry.Stats().Storage.SegmentFiles; n != 3+3 {
		t.Errorf("%d segment files", n)
	}
}

func TestPartsFromAnotherBrokerAreRejected(t *testing.T) {
	one, other, rnd := newTestBroker(t), newTestBroker(t), rand.New(rand.NewPCG(3, 4))
	var c cutter
	front := c.front(t, one.url)
	one.fill(rnd, "a")
	other.fill(rnd, "a")
	out := filepath.Join(t.TempDir(), "out")
	one.stdoutOf(exit.OK, "backup", front, out)
	c.limit.Store(c.passed.Load() - 1500)
	if err := os.Remove(out); err != nil {
		t.Fatal(err)
	}
	one.run(exit.Failure, "", "backup", front, out)
	if _, stderr := one.run(exit.Failure, "", "backup", other.url, out); !strings.Contains(stderr, "another broker: delete "+out+".part") {
		t.Errorf("%s", stderr)
	}
	if err := os.Remove(out + ".part"); err != nil {
		t.Fatal(err)
	}
	one.stdoutOf(exit.OK, "backup", other.url, out)
}
