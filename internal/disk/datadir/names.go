package datadir

import (
	"path/filepath"
	"sync"

	"github.com/cespare/xxhash/v2"

	"queend/internal/platform"
)

// ChangeDir durably changes the names in a directory that other goroutines change too. A failed sync
// may lose every unsynced name, but only its caller gets the error. So no other sync of this package
// comes between the change and its own. change must not sync a directory.
func ChangeDir(path string, change func() error) error {
	defer lockDir(path).Unlock()
	if err := change(); err != nil {
		return err
	}
	return platform.SyncDir(path)
}

// SyncDir makes the names in a directory durable, unless another sync has failed since they were changed.
func SyncDir(path string) error { return ChangeDir(path, func() error { return nil }) }

// dirLocks are shared by the directories whose paths have the same hash.
var dirLocks [256]sync.Mutex

func lockDir(path string) *sync.Mutex {
	if absolute, err := filepath.Abs(path); err == nil { // otherwise no relative path works
		path = absolute
	}
	lock := &dirLocks[uint8(xxhash.Sum64String(path))]
	lock.Lock()
	return lock
}
