package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"queend/internal/backup/restore"
	"queend/internal/cluster"
	"queend/internal/config"
	"queend/internal/disk/datadir"
	"queend/internal/platform"
)

// restoreTarget is the directory that a backup is restored into. A new one is
// staged beside its final name and renamed. An existing empty one may be a mount
// point, which cannot be renamed over and whose parent may be read-only: it is
// staged inside, under the lock that keeps a broker from starting there.
type restoreTarget struct {
	dir, staging string
	lock         *os.File // of an existing directory, else nil
	published    bool
}

func newRestoreTarget(dir string) (*restoreTarget, error) {
	if err := platform.CheckBroker(); err != nil {
		return nil, err
	}
	dir = filepath.Clean(dir)
	t := &restoreTarget{dir: dir, staging: dir + datadir.Restoring}
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		if err := t.claim(); err != nil {
			return nil, err
		}
	}
	if err := os.Mkdir(t.staging, 0o700); errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(fmt.Errorf("%s cannot be created, because the directory above it does not exist: %w", dir, fs.ErrNotExist), t.unlock())
	} else if errors.Is(err, fs.ErrExist) {
		return nil, errors.Join(fmt.Errorf("%w; a restore is running there, or was killed and has left it for you to delete", err), t.unlock())
	} else if err != nil {
		return nil, errors.Join(err, t.unlock())
	}
	return t, nil
}

// claim locks an existing directory, which must be empty.
func (t *restoreTarget) claim() error {
	if isMember, err := cluster.IsMember(t.dir); err == nil && isMember {
		return fmt.Errorf(`%w: %s; restore into an empty directory, and found a new cluster from it with "queend cluster init"`, datadir.ErrMember, t.dir)
	}
	if err := t.checkEmpty(); err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(t.dir, "LOCK"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	if err := platform.Lock(lock); err != nil {
		return errors.Join(fmt.Errorf("%w: %s: %w", datadir.ErrLocked, t.dir, err), lock.Close())
	}
	if err := t.checkEmpty(); err != nil { // a broker may have run in between
		return errors.Join(err, lock.Close())
	}
	t.lock, t.staging = lock, filepath.Join(t.dir, datadir.Restoring)
	return nil
}

// checkEmpty allows for the lock file of a broker that has refused to start empty.
func (t *restoreTarget) checkEmpty() error {
	switch name, err := config.FirstEntry(t.dir, "LOCK"); {
	case err != nil:
		return fmt.Errorf("%s is neither new nor an empty directory: %w", t.dir, err)
	case name == datadir.Restoring:
		return fmt.Errorf("%s holds a restore that is running or was interrupted; "+
			"empty the directory and try again", t.dir)
	case name != "":
		return fmt.Errorf("%s is there already and is not empty: it has %q", t.dir, name)
	}
	return nil
}

// publish moves the staged files into place, durably.
func (t *restoreTarget) publish() error {
	t.published = true
	if t.lock == nil {
		if err := os.Rename(t.staging, t.dir); err != nil {
			return err
		}
		return platform.SyncDir(filepath.Dir(t.dir))
	}
	return restore.MoveInto(t.dir, t.staging)
}

// close removes what is left of the staging directory and releases the lock.
func (t *restoreTarget) close() error {
	return errors.Join(os.RemoveAll(t.staging), t.unlock())
}

// unlock releases the lock, and removes its file if nothing was restored.
func (t *restoreTarget) unlock() (err error) {
	if t.lock == nil {
		return nil
	}
	if !t.published {
		err = os.Remove(t.lock.Name())
	}
	return errors.Join(err, t.lock.Close())
}
