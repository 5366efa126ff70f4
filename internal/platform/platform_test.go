//go:build linux || darwin || freebsd

package platform

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	must(t, err)
	return f
}

func TestALockExcludesOthersUntilItsFileIsClosed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "LOCK")
	first, second := open(t, path), open(t, path)
	must(t, Lock(first))
	if err := Lock(second); !errors.Is(err, ErrLocked) {
		t.Errorf("the second lock: %v", err)
	}
	must(t, first.Close())
	must(t, Lock(second))
	must(t, second.Close())
	if err := Lock(second); err == nil || errors.Is(err, ErrLocked) {
		t.Errorf("the lock of a closed file: %v", err)
	}
}

func TestAFileIsUnlinkedOnlyWithoutAnyName(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	f := open(t, path)
	must(t, os.Link(path, path+".copy"))
	for i, name := range []string{path, path + ".copy"} {
		must(t, os.Remove(name))
		info, err := f.Stat()
		must(t, err)
		if got := Unlinked(info); got != (i == 1) {
			t.Errorf("Unlinked is %v after removing %d of 2 names", got, i+1)
		}
	}
	must(t, f.Close())
}

func TestAMissingDirectoryIsReported(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	if err := SyncDir(missing); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("SyncDir: %v", err)
	}
	if _, _, err := DiskUsage(missing); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), missing) {
		t.Errorf("DiskUsage: %v", err)
	}
}

func TestMeasurementsArePlausible(t *testing.T) {
	if used, total, err := DiskUsage(t.TempDir()); err != nil || total == 0 || used > total {
		t.Errorf("%d of %d bytes are used: %v", used, total, err)
	}
	if files, err := OpenFileLimit(); err != nil || files < 16 {
		t.Errorf("%d files may be open: %v", files, err)
	}
	if bytes := ResidentMemory(); bytes < 1<<20 || bytes > 1<<30 {
		t.Errorf("%d bytes are resident", bytes)
	}
	if user, system := CPUTime(); user+system <= 0 {
		t.Errorf("CPU time: %v and %v", user, system)
	}
}

func TestASystemWithoutABrokerIsNamed(t *testing.T) {
	must(t, CheckBroker())
	err := error(noBrokerError("windows"))
	if !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "not supported on windows") {
		t.Error(err)
	}
}

func TestThereIsAPollerExactlyIfTheBuildSaysSo(t *testing.T) {
	p, err := NewPoller()
	if !HasPoller {
		if !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("NewPoller: %v", err)
		}
		return
	}
	must(t, err)
	defer p.Close()
	ready := make([]Event, 4)
	p.Wake()
	if first, second := p.Wait(ready, 0), p.Wait(ready, 0); first != 1 || second != 0 {
		t.Errorf("one Wake gave %d events, and then %d", first, second)
	}
}
