package member

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"queend/internal/disk/datadir"
)

// parts are the files of a member, in the order in which SetAside moves them. Without MEMBER the
// directory cannot start, and until FORMAT is gone it is not taken for an empty one.
var parts = []string{"MEMBER", "VOTE", "incoming", "replica", "FORMAT"}

// HasMemberFiles reports whether the directory has any file of a member, however damaged the rest is.
func (d Dir) HasMemberFiles() (bool, error) {
	if format, err := datadir.ReadFormat(d.Path); err == nil {
		return format == datadir.MemberFormat, nil
	} else if !errors.Is(err, datadir.ErrDamaged) {
		return false, err
	}
	return datadir.Exists(d.replicas())
}

// SetAside moves the files of a member into a new subdirectory, which it returns. The directory is
// then like an empty one. After a crash it can be called again.
func (d Dir) SetAside() (kept string, err error) {
	for n, taken := 1, true; taken; n++ {
		kept = filepath.Join(d.Path, fmt.Sprintf("replaced-%d", n))
		if taken, err = datadir.Exists(kept); err != nil {
			return "", err
		}
	}
	if err := datadir.MakeDir(kept); err != nil {
		return "", err
	}
	for _, name := range parts {
		if err := os.Rename(filepath.Join(d.Path, name), filepath.Join(kept, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
		if err := errors.Join(datadir.SyncDir(kept), datadir.SyncDir(d.Path)); err != nil {
			return "", err
		}
	}
	return kept, nil
}

// RemoveErased deletes the files outside the replica in the directory current that may hold the data of an erasure.
// Those that SetAside has moved, and the quarantine of the single node that the member was made from, stay only if they
// had been scrubbed for it. It returns those of them that it has deleted.
func (d Dir) RemoveErased(current string, erasure int64) (deleted []string, err error) {
	scrubbed, err := datadir.ReadScrubbed(d.Path)
	if err == nil && scrubbed.Through < erasure {
		deleted, err = datadir.Empty(filepath.Join(d.Path, "quarantine"))
	}
	entries, unlisted := os.ReadDir(d.Path)
	for _, e := range entries {
		if !isAside(e.Name()) {
			continue
		}
		aside := Dir{filepath.Join(d.Path, e.Name())}
		scrubbed, failed := aside.scrubbed()
		if failed == nil && scrubbed.Through < erasure {
			deleted, failed = append(deleted, aside.Path), os.RemoveAll(aside.Path)
		}
		err = errors.Join(err, failed)
	}
	err = errors.Join(err, unlisted, d.RemoveReplaced(current))
	return deleted, errors.Join(err, datadir.SyncDir(d.replicas()), datadir.SyncDir(d.Path))
}

func isAside(name string) bool {
	number, found := strings.CutPrefix(name, "replaced-")
	_, err := strconv.ParseUint(number, 10, 32)
	return found && err == nil
}

// scrubbed returns zeros if there is no replica.
func (d Dir) scrubbed() (datadir.Scrubbed, error) {
	numbers, err := d.numbers()
	if err != nil || len(numbers) == 0 {
		return datadir.Scrubbed{}, err
	}
	return datadir.ReadScrubbed(d.replica(slices.Max(numbers)))
}
