package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestWriteBackErrorFailsTheWrite(t *testing.T) {
	f := func(once, want error) {
		t.Helper()
		file, err := os.Create(filepath.Join(t.TempDir(), "file"))
		if err != nil {
			t.Fatal(err)
		}
		w := NewBackWriter(file, func(int) {})
		calls := 0
		w.syncRange = func(*os.File, int64, int64) error {
			if calls++; calls == 2 {
				return once
			}
			return nil
		}
		if _, err := w.Write(make([]byte, 3*writeBackChunk)); !errors.Is(err, want) {
			t.Errorf("sync_file_range reported %v once: Write returned %v, want %v", once, err, want)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
	f(syscall.EIO, syscall.EIO)
	f(syscall.ENOSPC, syscall.ENOSPC)
	f(syscall.EDQUOT, syscall.EDQUOT)
	f(syscall.EINTR, nil)
	f(syscall.ENOSYS, nil)
	f(syscall.EPERM, nil)
}
