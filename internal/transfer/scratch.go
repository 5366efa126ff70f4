package transfer

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"queend/internal/platform"
)

const scratchPrefix = "queend-scratch-"

// scratch is a temporary directory that is locked while it is in use. One without a lock was left by a kill, and
// holds payloads, so the next command removes it.
type scratch struct {
	path string
	lock *os.File
}

// newScratch makes one in parent, or with "" in the system's directory for temporary files.
func newScratch(parent string) (*scratch, error) {
	parent = cmp.Or(parent, os.TempDir())
	if err := removeAbandoned(parent); err != nil {
		return nil, err
	}
	path, err := os.MkdirTemp(parent, scratchPrefix)
	if err != nil {
		return nil, err
	}
	return lockScratch(path)
}

func lockScratch(path string) (*scratch, error) {
	lock, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := platform.Lock(lock); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return &scratch{path, lock}, nil
}

// removeAbandoned leaves alone what it cannot lock, which is in use or belongs to another user. So it does with an
// empty directory, whose command may be about to lock it.
func removeAbandoned(parent string) error {
	entries, err := os.ReadDir(parent)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), scratchPrefix) {
			continue
		}
		path := filepath.Join(parent, entry.Name())
		if contents, err := os.ReadDir(path); err != nil || len(contents) == 0 {
			continue
		}
		if s, err := lockScratch(path); err == nil {
			if err := s.remove(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *scratch) remove() error { return errors.Join(os.RemoveAll(s.path), s.lock.Close()) }
