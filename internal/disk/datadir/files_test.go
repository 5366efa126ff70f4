package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// A commit that follows a large deletion waits for all of it.
func TestLargeFilesAreDeletedStepByStep(t *testing.T) {
	const steps = 5
	for _, linked := range []bool{false, true} {
		dir := t.TempDir()
		path, link := filepath.Join(dir, "1.seg"), filepath.Join(dir, "copy")
		if err := os.WriteFile(path, make([]byte, steps*deleteStep+1), 0o600); err != nil {
			t.Fatal(err)
		}
		want := steps
		if linked {
			if err := os.Link(path, link); err != nil {
				t.Fatal(err)
			}
			want = 0
		}
		paced := 0
		err := DeleteFile(path, func(n int) {
			paced++
			if _, err := os.Stat(path); n != deleteStep || !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%d bytes go while the file has its name: %v", n, err)
			}
		})
		if err != nil || paced != want {
			t.Errorf("linked %v: %d steps, want %d; %v", linked, paced, want, err)
		}
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("linked %v: it is there still: %v", linked, err)
		}
		if info, err := os.Stat(link); linked && (err != nil || info.Size() != steps*deleteStep+1) {
			t.Errorf("what a copy has in common was cut: %v", err)
		}
	}
}
