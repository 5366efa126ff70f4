package cli

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"queend/internal/broker"
	"queend/internal/cli/exit"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

func TestRestoreFillsAnEmptyDirectoryInPlace(t *testing.T) {
	t.Chdir(t.TempDir())
	s := newTestBroker(t)
	s.stdoutOf(exit.OK, "push", "q", "1")
	s.stdoutOf(exit.OK, "backup", s.url, "whole")
	whole, err := os.ReadFile("whole")
	if err != nil {
		t.Fatal(err)
	}
	fileWith(t, "cut", string(whole[:len(whole)/2]))
	for dir, inside := range map[string]string{"empty": "", "volume": "lost+found"} {
		if err := os.MkdirAll(filepath.Join(dir, inside), 0o700); err != nil {
			t.Fatal(err)
		}
		before, err := os.Stat(dir)
		if err != nil {
			t.Fatal(err)
		}
		s.stdoutOf(exit.Damaged, "restore", "cut", dir)
		s.stdoutOf(exit.OK, "restore", "whole", dir+"/")
		if after, err := os.Stat(dir); err != nil || !os.SameFile(before, after) {
			t.Errorf("%s was replaced, which a mount point cannot be: %v", dir, err)
		}
		if left, err := filepath.Glob(dir + "/.*"); err != nil || len(left) > 0 {
			t.Errorf("%v is left, %v", left, err)
		}
		s.contains(s.stdoutOf(exit.OK, "verify", dir), "no damage")
		s.stdoutOf(exit.OK, "backup", dir, dir+".backup")
		s.contains(s.stderrOf(exit.Failure, "restore", "whole", dir), "is not empty")
	}
	s.stdoutOf(exit.Usage, "restore", "whole", "")
}

func TestRestoreExplainsAndKeepsWhatAKilledOneHasLeft(t *testing.T) {
	t.Chdir(t.TempDir())
	s := newTestBroker(t)
	s.stdoutOf(exit.OK, "backup", s.url, "whole")
	for _, c := range []struct{ dir, left, want string }{
		{"new", "new.restoring", "new.restoring: file exists; a restore is running there, or was killed"},
		{"existing", "existing/.restoring", "existing holds a restore that is running or was interrupted"},
	} {
		segments := filepath.Join(c.left, "segments")
		if err := os.MkdirAll(segments, 0o700); err != nil {
			t.Fatal(err)
		}
		s.contains(s.stderrOf(exit.Failure, "restore", "whole", c.dir), c.want)
		if _, err := os.Stat(segments); err != nil {
			t.Errorf("the files of the other restore are gone: %v", err)
		}
	}
}

func TestNoBrokerStartsOnARestoreThatWasKilled(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, ".restoring", "segments"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := broker.Open(engine.Config{Dir: dir, Now: newClock()}); !errors.Is(err, datadir.ErrDamaged) {
		t.Errorf("the start gave %v", err)
	}
}
