//go:build unix

package objstore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/disk/objstore"
	"queend/test/storetest"
)

func TestADirectoryKeepsTheContract(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) objstore.Store { return objstore.NewDir(t.TempDir()) })
}

// everyCall returns the error of each method for a key in the folder a/.
func everyCall(ctx context.Context, s objstore.Store) []error {
	_, err := s.GetRange(ctx, "a/key", 0, 1)
	return []error{
		err, s.Copy(ctx, "a/key", "copy"), s.Put(ctx, "a/key", nil), s.Create(ctx, "a/key", nil), s.Delete(ctx, "a/key"),
		s.List(ctx, "a/", "", nil),
	}
}

func namesIn(t *testing.T, dir string) (names []string) {
	files, err := os.ReadDir(dir)
	assert.NilError(t, err)
	for _, file := range files {
		names = append(names, file.Name())
	}
	return names
}

func TestAMissingDirectoryIsNamedAndNotCreated(t *testing.T) {
	volume := t.TempDir()
	dir := filepath.Join(volume, "bucket")
	for _, err := range everyCall(t.Context(), objstore.NewDir(dir)) {
		assert.ErrorContains(t, err, dir)
		assert.Assert(t, !errors.Is(err, objstore.ErrNotFound))
	}
	assert.Equal(t, len(namesIn(t, volume)), 0)
}

func TestALinkDoesNotLeadOutOfTheDirectory(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	assert.NilError(t, os.WriteFile(filepath.Join(outside, "key"), nil, 0o600))
	assert.NilError(t, os.Symlink(outside, filepath.Join(dir, "a")))
	for _, err := range everyCall(t.Context(), objstore.NewDir(dir)) {
		assert.ErrorContains(t, err, "escapes")
	}
	assert.DeepEqual(t, namesIn(t, outside), []string{"key"})
}

func TestTheRemainsOfACrashAreHiddenAndLaterRemoved(t *testing.T) {
	dir := t.TempDir()
	s := objstore.NewDir(dir)
	for name, age := range map[string]time.Duration{".upload-old": 2 * time.Hour, ".upload-new": time.Minute} {
		assert.NilError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		assert.NilError(t, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().Add(-age)))
	}
	assert.NilError(t, s.List(t.Context(), "", "", func(e objstore.Entry) error { return errors.New(e.Name) }))
	assert.NilError(t, objstore.Probe(t.Context(), s, "a/b/probe"))
	assert.DeepEqual(t, namesIn(t, dir), []string{".upload-new"})
}

func TestAWriteSurvivesTheRemovalOfItsEmptyFolder(t *testing.T) {
	t.Parallel()
	s := objstore.NewDir(t.TempDir())
	var writers sync.WaitGroup
	for i := range 3 {
		writers.Go(func() {
			for range 30 {
				assert.Check(t, objstore.Probe(t.Context(), s, fmt.Sprint("a/b/", i)))
			}
		})
	}
	writers.Wait()
}

func TestACallEndsWithItsContextWhileTheFileSystemHangs(t *testing.T) {
	dir := t.TempDir()
	pipe := filepath.Join(dir, "key") // opening it blocks until there is a writer
	assert.NilError(t, syscall.Mkfifo(pipe, 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := objstore.NewDir(dir).GetRange(ctx, "key", 0, 1)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	writer, err := os.OpenFile(pipe, os.O_RDWR, 0)
	assert.NilError(t, err)
	assert.NilError(t, writer.Close())
}
