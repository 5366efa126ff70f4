package cli

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// backedUp returns a data directory and a backup of it.
func backedUp(t *testing.T) (dir, file string) {
	t.Helper()
	dir, _ = dataDir(t)
	file = filepath.Join(t.TempDir(), "backup")
	code, out, stderr := start(t, nil, "backup", dir, file)
	if code != exit.OK || !strings.Contains(out, "through record ") {
		t.Fatalf("exit %d, %s%s", code, out, stderr)
	}
	return dir, file
}

func TestARestoredBackupServesWhatWasThere(t *testing.T) {
	_, file := backedUp(t)
	to := filepath.Join(t.TempDir(), "restored")
	if code, out, stderr := start(t, nil, "restore", file, to); code != exit.OK || !strings.Contains(out, "through record ") {
		t.Fatalf("exit %d, %s%s", code, out, stderr)
	}
	b := openBroker(t, to)
	defer func() { assert.Check(t, b.Close(context.Background())) }()
	res, err := b.Consumer.Pop(t.Context(), consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 10, Partitions: 1})
	if err != nil || len(res.Messages) != 1 || string(res.Messages[0].TxnID) != "t1" {
		t.Fatalf("%+v, %v", res, err)
	}
}

func TestNothingIsWrittenOver(t *testing.T) {
	dir, file := backedUp(t)
	if code, _, stderr := start(t, nil, "backup", dir, file); code != exit.Failure || !strings.Contains(stderr, "there already") {
		t.Fatalf("exit %d, %s", code, stderr)
	}
	if code, _, stderr := start(t, nil, "restore", file, dir); code != exit.Failure || !strings.Contains(stderr, "there already") {
		t.Fatalf("exit %d, %s", code, stderr)
	}
}

func TestADamagedBackupIsNotRestored(t *testing.T) {
	_, file := backedUp(t)
	if code, _, _ := start(t, nil, "restore", "-check", file); code != exit.OK {
		t.Fatalf("exit %d", code)
	}
	st, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(file, st.Size()-2048); err != nil {
		t.Fatal(err)
	}
	to := filepath.Join(t.TempDir(), "restored")
	for _, args := range [][]string{{"restore", file, to}, {"restore", "-check", file}} {
		if code, _, stderr := start(t, nil, args...); code != exit.Damaged {
			t.Fatalf("%v: exit %d, %s", args, code, stderr)
		}
	}
	if left, err := os.ReadDir(filepath.Dir(to)); err != nil || len(left) != 0 {
		t.Fatalf("%v left, %v", left, err)
	}
}

func TestADamagedDirectoryIsNotBackedUp(t *testing.T) {
	dir, segment := dataDir(t)
	flipBit(t, segment, 30)
	file := filepath.Join(t.TempDir(), "backup")
	if code, _, stderr := start(t, nil, "backup", dir, file); code != exit.Damaged || !strings.Contains(stderr, segment) {
		t.Fatalf("exit %d, %s", code, stderr)
	}
	if left, err := os.ReadDir(filepath.Dir(file)); err != nil || len(left) != 0 {
		t.Fatalf("%v left, %v", left, err)
	}
}

func TestADirectoryInUseIsNotBackedUp(t *testing.T) {
	dir := t.TempDir()
	b := openBroker(t, dir)
	defer func() { assert.Check(t, b.Close(context.Background())) }()
	if code, _, stderr := start(t, nil, "backup", dir, filepath.Join(t.TempDir(), "b")); code != exit.Locked {
		t.Fatalf("exit %d, %s", code, stderr)
	}
}

func TestABackupAsksForASchemeOnlyIfAMissingSourceLooksLikeAnAddress(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("data:1", 0o700); err != nil {
		t.Fatal(err)
	}
	f := func(source, out string, want bool) {
		t.Helper()
		code, _, stderr := start(t, nil, "backup", source, out)
		if code != exit.Failure || strings.Contains(stderr, "begins with http:// or https://") != want {
			t.Errorf("backup %s %s: exit %d, %s", source, out, code, stderr)
		}
	}
	f("127.0.0.1:1", "backup", true)
	f("missing", "backup", false)
	f("data:1", "missing/backup", false)
}

func TestARunningBrokerIsBackedUp(t *testing.T) {
	s := newTestBroker(t)
	s.stdoutOf(exit.OK, "push", "-id", "t", "q", "1", "2")
	file := filepath.Join(t.TempDir(), "backup")
	s.contains(s.stdoutOf(exit.OK, "backup", s.url, file), "through record ")
	s.stdoutOf(exit.OK, "push", "q", "3")
	to := filepath.Join(t.TempDir(), "restored")
	s.stdoutOf(exit.OK, "restore", file, to)
	b := openBroker(t, to)
	defer func() { assert.Check(t, b.Close(context.Background())) }()
	res, err := b.Consumer.Pop(t.Context(), consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 10, Partitions: 1})
	if err != nil || len(res.Messages) != 2 {
		t.Fatalf("%+v, %v", res, err)
	}
	s.stdoutOf(exit.Failure, "backup", "http://127.0.0.1:1", filepath.Join(t.TempDir(), "none"))
}

func TestABackupThatCannotBeRestoredIsNotApproved(t *testing.T) {
	dir, segment := dataDir(t)
	flipBit(t, segment, 30)
	s := newTestBrokerWith(t, engine.Config{Dir: dir, Now: newClock()}, api.Config{})
	out := filepath.Join(t.TempDir(), "b")
	s.contains(s.stderrOf(exit.Damaged, "backup", s.url, out), "was damaged in the broker")
	s.contains(s.stderrOf(exit.Damaged, "restore", "-check", out), "was damaged in the broker")
	s.stderrOf(exit.Damaged, "restore", out, t.TempDir())
}

// oldSpool returns a directory with a spool file of version 0.4.0, whose only record is damaged.
func oldSpool(t *testing.T) string {
	dir := t.TempDir()
	assert.NilError(t, os.WriteFile(filepath.Join(dir, "00000000000000000001.spool"), []byte("QSPOOL01damaged"), 0o600))
	return dir
}

func TestABackupOfADirectoryLeavesNoSpoolFileOut(t *testing.T) {
	dir, _ := dataDir(t)
	out := filepath.Join(t.TempDir(), "b")
	code, _, said := start(t, []string{"FILE_BUFFER_DIR=" + oldSpool(t)}, "backup", dir, out)
	assert.Assert(t, code == exit.Failure && strings.Contains(said, "start the broker once"), said)
	code, _, said = start(t, []string{"FILE_BUFFER_DIR=" + t.TempDir()}, "backup", dir, out)
	assert.Equal(t, code, exit.OK, said)
}

func TestNoKeyIsCalledUnusedBesideSpoolFiles(t *testing.T) {
	dir, _ := dataDir(t)
	env := []string{"FILE_BUFFER_DIR=" + oldSpool(t), "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("07", 32)}
	code, _, said := start(t, env, "key", "check", dir)
	assert.Assert(t, code == exit.Failure && strings.Contains(said, "start the broker once"), said)
}

// Version 0.4.0 left what a single node had set aside in its directory when it made it a member.
func TestTheKeysOfAMemberAreCheckedBesideTheFilesOfItsSingleNode(t *testing.T) {
	dir, _ := dataDir(t)
	code, _, said := start(t, nil, "cluster", "init", "-advertise", "127.0.0.1:7401", "-data", dir)
	assert.Equal(t, code, exit.OK, said)
	failed := filepath.Join(dir, "spool", "failed")
	assert.NilError(t, os.MkdirAll(failed, 0o700))
	assert.NilError(t, os.WriteFile(filepath.Join(failed, "00000000000000000001-8.bin"), []byte("damaged"), 0o600))
	code, _, said = start(t, []string{"QUEEN_ENCRYPTION_KEY=" + strings.Repeat("07", 32)}, "key", "check", dir)
	assert.Equal(t, code, exit.OK, said)
}
