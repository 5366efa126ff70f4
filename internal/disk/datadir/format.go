package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// The FORMAT file holds FormatName and a version. A single node raises it to FormatVersion when it
// starts. MemberFormat marks the directory of a cluster member, so a single
// node skips that number. The replica inside a member's directory has the formats of a single node.
const (
	FormatName    = "queend"
	FormatVersion = 7
	MemberFormat  = 3
	NewestFormat  = max(FormatVersion, MemberFormat)
)

// ErrMember means that the directory of a cluster member was to be used as that of a single node.
var ErrMember = errors.New("data directory belongs to a member of a cluster")

// Restoring names the directory in which a restore unpacks and verifies a backup. One that was killed leaves it.
const Restoring = ".restoring"

// ErrRestoring comes with ErrDamaged if that is why a directory has no FORMAT.
var ErrRestoring = errors.New("a restore is running there, or was interrupted; QUEEN_OBJECT_RESTORE=if-empty " +
	"goes on with its own, and otherwise restore again into an empty directory")

// CheckFormat rejects an unknown format, that of a cluster member, and broker files without a FORMAT
// file.
func CheckFormat(path string) error {
	_, err := singleFormat(path)
	return err
}

// singleFormat is ReadFormat for a directory that must not be a cluster member's.
func singleFormat(path string) (int, error) {
	version, err := ReadFormat(path)
	if version == MemberFormat && err == nil {
		return 0, fmt.Errorf("%w: %s cannot be used on its own, because its writes would be lost to the other members; "+
			"start it with QUEEN_RAFT_TOKEN, or restore a backup of the cluster to get a single node", ErrMember, path)
	}
	return version, err
}

// ReadFormat returns the version in FORMAT, or 0 for a directory that is new.
func ReadFormat(path string) (int, error) {
	text, err := os.ReadFile(filepath.Join(path, "FORMAT"))
	if errors.Is(err, os.ErrNotExist) {
		for _, dir := range []string{Restoring, "wal", "checkpoints", "segments", "replica"} {
			empty, err := IsEmpty(filepath.Join(path, dir))
			if err != nil {
				return 0, fmt.Errorf("data directory: %w", err)
			}
			if empty {
				continue
			}
			err = fmt.Errorf("%w: %s has no FORMAT file but files in %s", ErrDamaged, path, dir)
			if dir == Restoring {
				err = fmt.Errorf("%w: %w", err, ErrRestoring)
			}
			return 0, err
		}
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("data directory: %w", err)
	}
	name, number, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	version, err := strconv.Atoi(number)
	if name != FormatName || err != nil || version < 1 {
		return 0, fmt.Errorf("%w: %s: FORMAT does not name a format", ErrDamaged, path)
	}
	if version > NewestFormat {
		return 0, fmt.Errorf("%w: %s: format %d, this program knows up to %d", ErrFormat, path, version, NewestFormat)
	}
	if version == MemberFormat {
		return version, checkNotSingle(path)
	}
	return version, nil
}

// checkNotSingle finds the FORMAT of a single node in which one wrong bit has made the number that of a member.
func checkNotSingle(path string) error {
	hasLog, logErr := Exists(filepath.Join(path, "wal"))
	hasReplica, replicaErr := Exists(filepath.Join(path, "replica"))
	hasIdentity, identityErr := Exists(filepath.Join(path, "MEMBER"))
	err := errors.Join(logErr, replicaErr, identityErr)
	if err != nil || !hasLog || hasReplica || hasIdentity {
		return err
	}
	return fmt.Errorf("%w: %s: FORMAT is that of a member, but the files are those of a single node", ErrDamaged, path)
}

// RaiseFormat durably marks the directory as having at least a format version. It must precede the
// first write that needs this version, so that an older program refuses the directory instead of
// reporting damage. It is not safe for concurrent use.
func (d *Dir) RaiseFormat(version int) error {
	if version <= d.format {
		return nil
	}
	return d.writeFormat(version)
}

// MarkAsMember durably marks the directory as that of a cluster member, whatever format it had.
func (d *Dir) MarkAsMember() error { return d.writeFormat(MemberFormat) }

func (d *Dir) writeFormat(version int) error {
	if err := WriteFile(filepath.Join(d.Path, "FORMAT"), fmt.Appendf(nil, "%s %d\n", FormatName, version)); err != nil {
		return fmt.Errorf("data directory: mark it as format %d: %w", version, err)
	}
	d.format = version
	return nil
}
