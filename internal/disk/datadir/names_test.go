package datadir

import (
	"path/filepath"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

func TestNoOtherSyncComesBetweenChangeDirAndItsOwn(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	f := func(name string, other func() error) {
		t.Helper()
		done := make(chan error, 1)
		assert.NilError(t, ChangeDir(dir, func() error {
			go func() { done <- other() }()
			time.Sleep(50 * time.Millisecond)
			assert.Check(t, len(done) == 0, "%s has not waited", name)
			return nil
		}))
		assert.NilError(t, <-done)
	}
	f("SyncDir", func() error { return SyncDir(".") })
	f("MakeDir", func() error { return MakeDir("sub") })
	f("WriteFile", func() error { return WriteFile(filepath.Join(dir, "file"), nil) })
}
