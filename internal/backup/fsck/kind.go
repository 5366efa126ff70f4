package fsck

import (
	"errors"
	"fmt"
	"os"

	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
)

// dirKind says whose directory a tool was given.
type dirKind int

const (
	_          dirKind = iota
	singleDir          // a single node's, or no data directory at all
	memberDir          // a cluster member's
	replicaDir         // the part of a member's directory that looks much like a single node's
)

// kindOf does not rely on FORMAT alone, so that a damaged member is not taken for a single node.
func kindOf(dir string) (dirKind, error) {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return singleDir, nil //nolint:nilerr // locking it gives the error
	}
	if is, err := (datadir.MemberDir{Path: dir}).HasMemberFiles(); is || err != nil {
		return memberDir, err
	}
	hasJournal, journalErr := datadir.Exists((&datadir.Dir{Path: dir}).Journal())
	hasRaftLog, raftErr := datadir.Exists(raftlog.RecordsDir(datadir.RaftLog(dir)))
	if err := errors.Join(journalErr, raftErr); hasJournal || hasRaftLog || err != nil {
		return replicaDir, err
	}
	return singleDir, nil
}

// IsMember reports whether dir is the directory of a cluster's member, even a damaged one.
func IsMember(dir string) (bool, error) {
	kind, err := kindOf(dir)
	return kind == memberDir, err
}

// refuseMember returns datadir.ErrMember for a member's directory or its replica. advice continues a
// sentence about the directory.
func refuseMember(dir, advice string) error {
	kind, err := kindOf(dir)
	if err != nil || kind == singleDir {
		return err
	}
	return fmt.Errorf("%w: %s %s", datadir.ErrMember, dir, advice)
}
