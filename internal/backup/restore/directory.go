package restore

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"queend/internal/backup/fsck"
	"queend/internal/platform"
)

// Verify checks a restored directory and syncs it. It returns the damage that it has found. The check cannot be
// stopped, so it is left to the end of the process if ctx ends first.
func Verify(ctx context.Context, dir string) ([]fsck.Damage, error) {
	var damage []fsck.Damage
	verified := make(chan error, 1)
	go func() {
		verified <- fsck.Verify(dir, func(d fsck.Damage) {
			if !d.Moot {
				damage = append(damage, d)
			}
		})
	}()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case err := <-verified:
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return nil, err
		}
	}
	return damage, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.IsDir() {
			return err
		}
		return platform.SyncDir(path)
	})
}

// MoveInto durably moves a verified directory's files into a data directory without data, which the caller has locked.
// It can be repeated after an interruption.
func MoveInto(dir, staging string) error {
	entries, err := os.ReadDir(staging)
	if err != nil {
		return err
	}
	move := func(name string) error {
		// A start that was killed may have left empty directories, which a rename does not replace.
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !os.IsNotExist(err) {
			return fmt.Errorf("the restored %s cannot be moved into place: %w", name, err)
		}
		if err := os.Rename(filepath.Join(staging, name), filepath.Join(dir, name)); err != nil {
			return err
		}
		return platform.SyncDir(dir)
	}
	for _, e := range entries {
		if name := e.Name(); name != "FORMAT" && name != "LOCK" {
			if err := move(name); err != nil {
				return err
			}
		}
	}
	// FORMAT moves last. A broker rejects a directory that has data but no FORMAT, so
	// after a crash it cannot start on a partial restore.
	return move("FORMAT")
}
