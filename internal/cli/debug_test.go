package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/pprof"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

func TestDebugWritesAPrivateFileOnceAndNamesWhatIsMissing(t *testing.T) {
	s, out := newTestBroker(t), filepath.Join(t.TempDir(), "debug.tar.gz")
	if pprof.StartCPUProfile(io.Discard) == nil { // or the test itself is being profiled
		defer pprof.StopCPUProfile()
	}
	assert.NilError(t, os.WriteFile(out+".tmp", nil, 0o600))
	printed, said := s.run(exit.OK, "", "debug", out, "-json")
	s.contains(said, "cpu.pprof is missing", "already in use")
	s.contains(printed, out, "cpu.pprof is missing")
	assert.NilError(t, os.Remove(out+".tmp"), "the command must touch no other file")
	first, err := os.Stat(out)
	assert.NilError(t, err)
	assert.Equal(t, first.Mode(), os.FileMode(0o600))
	s.contains(s.stderrOf(exit.Failure, "debug", out), "is there already")
	second, err := os.Stat(out)
	assert.NilError(t, err)
	assert.Assert(t, os.SameFile(first, second))
}

func TestAFailedDebugLeavesNoFile(t *testing.T) {
	s, _ := withTokens(t)
	dir := t.TempDir()
	f := func(code int, want string, flags ...string) {
		t.Helper()
		s.contains(s.stderrOf(code, append([]string{"debug", filepath.Join(dir, "out")}, flags...)...), want)
		left, err := os.ReadDir(dir)
		assert.NilError(t, err)
		assert.Equal(t, len(left), 0)
	}
	answering := func(status int, body string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, body, status)
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	s.contains(s.stderrOf(exit.Failure, "debug", filepath.Join(dir, "missing", "out")), "missing/out")
	f(exit.Usage, "-seconds", "-seconds", "61")
	f(exit.Failure, "QUEEND_TOKEN")
	f(exit.Failure, "may be older", "-url", answering(404, `{"error":"not found","code":"no_such_route"}`))
	f(exit.Failure, "not a debug archive", "-url", answering(200, "<html>sign in</html>"))
}
