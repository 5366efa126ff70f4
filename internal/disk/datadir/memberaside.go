package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// parts are the files of a member, in the order in which SetAside moves them. Without MEMBER the
// directory cannot start, and until FORMAT is gone it is not taken for an empty one.
var parts = []string{"MEMBER", "VOTE", "incoming", "replica", "FORMAT"}

// HasMemberFiles reports whether the directory has any file of a member, however damaged the rest is.
func (d MemberDir) HasMemberFiles() (bool, error) {
	if format, err := ReadFormat(d.Path); err == nil {
		return format == MemberFormat, nil
	} else if !errors.Is(err, ErrDamaged) {
		return false, err
	}
	return Exists(d.replicas())
}

// SetAside moves the files of a member into a new subdirectory, which it returns. The directory is
// then like an empty one. After a crash it can be called again.
func (d MemberDir) SetAside() (kept string, err error) {
	for n, taken := 1, true; taken; n++ {
		kept = filepath.Join(d.Path, fmt.Sprintf("replaced-%d", n))
		if taken, err = Exists(kept); err != nil {
			return "", err
		}
	}
	if err := MakeDir(kept); err != nil {
		return "", err
	}
	for _, name := range parts {
		if err := os.Rename(filepath.Join(d.Path, name), filepath.Join(kept, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
		if err := errors.Join(SyncDir(kept), SyncDir(d.Path)); err != nil {
			return "", err
		}
	}
	return kept, nil
}

// RemoveErased deletes the files outside the replica in the directory current that may hold the data of an erasure.
// Those that SetAside has moved, and the quarantine of the single node that the member was made from, stay only if they
// had been scrubbed for it. It returns those of them that it has deleted.
func (d MemberDir) RemoveErased(current string, erasure int64) (deleted []string, err error) {
	scrubbed, err := ReadScrubbed(d.Path)
	if err == nil && scrubbed.Through < erasure {
		deleted, err = Empty(filepath.Join(d.Path, "quarantine"))
	}
	entries, unlisted := os.ReadDir(d.Path)
	for _, e := range entries {
		if !isAside(e.Name()) {
			continue
		}
		aside := MemberDir{filepath.Join(d.Path, e.Name())}
		scrubbed, failed := aside.scrubbed()
		if failed == nil && scrubbed.Through < erasure {
			deleted, failed = append(deleted, aside.Path), os.RemoveAll(aside.Path)
		}
		err = errors.Join(err, failed)
	}
	err = errors.Join(err, unlisted, d.RemoveReplaced(current))
	return deleted, errors.Join(err, SyncDir(d.replicas()), SyncDir(d.Path))
}

func isAside(name string) bool {
	number, found := strings.CutPrefix(name, "replaced-")
	_, err := strconv.ParseUint(number, 10, 32)
	return found && err == nil
}

// scrubbed returns zeros if there is no replica.
func (d MemberDir) scrubbed() (Scrubbed, error) {
	numbers, err := d.numbers()
	if err != nil || len(numbers) == 0 {
		return Scrubbed{}, err
	}
	return ReadScrubbed(d.replica(slices.Max(numbers)))
}
