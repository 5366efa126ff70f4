package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/backup"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/platform"
)

// outgrow makes a sparse file larger than its disk's free space.
func outgrow(t *testing.T, path string) {
	free, known := platform.FreeSpace(path)
	assert.Assert(t, known)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	assert.NilError(t, err)
	assert.NilError(t, f.Truncate(2*free))
	assert.NilError(t, f.Close())
}

// refusedForSpace runs a command that must say what it needs, and leave nothing at a path.
func refusedForSpace(t *testing.T, path string, args ...string) {
	t.Helper()
	code, _, said := start(t, nil, args...)
	assert.Assert(t, code == exit.Failure && strings.Contains(said, "not enough disk space") && strings.Contains(said, "are free"), said)
	assert.Assert(t, strings.Contains(said, "-skip-space-check"), said)
	left, err := filepath.Glob(path + "*")
	assert.Assert(t, err == nil && len(left) == 0, left)
}

func TestABackupAnnouncesItsSize(t *testing.T) {
	dir, _ := dataDir(t)
	s := newTestBroker(t)
	s.stdoutOf(exit.OK, "push", "q", "1")
	for _, source := range []string{dir, s.url} {
		var made struct {
			Bytes int64
			Point backup.Point
		}
		assert.NilError(t, json.Unmarshal([]byte(s.stdoutOf(exit.OK, "backup", "-json", source, filepath.Join(t.TempDir(), "b"))), &made))
		assert.Assert(t, made.Bytes > 0 && made.Point.Bytes == made.Bytes, "%+v", made)
	}
}

func TestWhatDoesNotFitIsNotBegun(t *testing.T) {
	to := filepath.Join(t.TempDir(), "new")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, err := backup.NewArchiveWriter(w, backup.Point{Bytes: 1 << 60})
		assert.Check(t, err)
	}))
	defer s.Close()
	refusedForSpace(t, to, "backup", s.URL, to)

	dir, file := backedUp(t)
	outgrow(t, file)
	refusedForSpace(t, to, "restore", file, to)

	outgrow(t, filepath.Join(dir, "wal", "large"))
	refusedForSpace(t, filepath.Join(dir, "incoming"), "cluster", "init", "-data", dir, "-advertise", "127.0.0.1:7401")
}

func TestTheSpaceCheckCanBeSkipped(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		empty, err := backup.NewArchiveWriter(w, backup.Point{Bytes: 1 << 60})
		assert.Check(t, err == nil && empty.Close() == nil)
	}))
	defer s.Close()
	dir, file := backedUp(t)
	for _, args := range [][]string{
		{"backup", s.URL, filepath.Join(t.TempDir(), "new")},
		{"restore", file, filepath.Join(t.TempDir(), "new")},
		{"repair", "-write", dir},
		{"cluster", "init", "-data", dir, "-advertise", "127.0.0.1:7401"},
	} {
		code, _, said := start(t, nil, append(args, "-skip-space-check")...)
		assert.Equal(t, code, exit.OK, said)
	}
}

func TestReplaceAsksBeforeItGivesUpAHealthyMember(t *testing.T) {
	large := func(dir string) {
		replicas, err := filepath.Glob(filepath.Join(dir, "replica", "*"))
		assert.NilError(t, err)
		outgrow(t, filepath.Join(replicas[0], "large"))
	}
	damaged := func(dir string) { assert.NilError(t, os.WriteFile(filepath.Join(dir, "VOTE"), nil, 0o600)) }
	// An empty answer stands for a script.
	f := func(answer, flag string, want int, changes ...func(dir string)) {
		t.Helper()
		dir, _ := dataDir(t)
		code, _, text := start(t, nil, "cluster", "init", "-data", dir, "-advertise", "127.0.0.1:7401")
		assert.Assert(t, code == exit.OK && strings.Contains(text, "needs about"), text)
		for _, change := range changes {
			change(dir)
		}
		var said bytes.Buffer
		c := &command.Console{Stdout: &said, Stderr: &said, Stdin: strings.NewReader(answer), Interactive: answer != ""}
		code = run(c, append(strings.Fields("cluster replace -peer 127.0.0.1:7402 "+flag), "-data", dir))
		_, err := os.Stat(filepath.Join(dir, "replaced-1"))
		assert.Assert(t, code == want && (err == nil) == (want == exit.OK), fmt.Sprint(code, said.String()))
		assert.Assert(t, strings.Contains(said.String(), "needs about"), said.String())
	}
	f("n\n", "", exit.Failure)
	f("y\n", "", exit.OK)
	f("n\n", "", exit.OK, damaged)
	f("", "", exit.OK)
	f("", "", exit.Usage, large)
	f("", "-yes", exit.OK, large)
	f("", "", exit.OK, large, damaged)
}

func TestReplaceSaysWhenItsEstimateIsIncomplete(t *testing.T) {
	f := func(unreadable string) {
		t.Helper()
		dir := filepath.Join(t.TempDir(), "d")
		code, _, said := start(t, nil, "cluster", "init", "-data", dir, "-advertise", "127.0.0.1:7401")
		assert.Equal(t, code, exit.OK, said)
		if unreadable != "" {
			found, err := filepath.Glob(filepath.Join(dir, "replica", "*", unreadable))
			assert.NilError(t, err)
			assert.NilError(t, os.RemoveAll(found[0]))
			assert.NilError(t, os.WriteFile(found[0], nil, 0o600))
		}
		code, out, said := start(t, nil, "cluster", "replace", "-peer", "127.0.0.1:7402", "-data", dir)
		assert.Equal(t, code, exit.OK, said)
		assert.Equal(t, strings.Contains(said, "is incomplete"), unreadable != "", said)
		assert.Assert(t, strings.Contains(out, "for the place of the member at 127.0.0.1:"), out)
	}
	f("")
	f("raft")
	f("checkpoints")
}
