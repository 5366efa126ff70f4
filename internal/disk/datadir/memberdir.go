package datadir

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// The code in member*.go manages the data directory of a cluster member:
//
//	LOCK  FORMAT     as on a single node; FORMAT is MemberFormat
//	MEMBER           who this member is (see Identity)
//	VOTE             Raft's term and vote
//	replica/<n>/     the broker's files, and the Raft log in raft/
//	incoming/        a replica that is being received or converted
//
// A snapshot replaces the whole replica by one rename, and the one with the highest number counts.
// Identity and vote lie outside it, so they are never part of a snapshot (CL13).

// MaxClusterVersion is the highest cluster version whose files this program can read (CL25).
const MaxClusterVersion = 5

// MemberDir is the directory of a member. Its methods take no lock.
type MemberDir struct{ Path string }

// Vote returns the path of the file with the term and vote.
func (d MemberDir) Vote() string { return filepath.Join(d.Path, "VOTE") }

// Incoming returns the directory in which the next replica is prepared.
func (d MemberDir) Incoming() string { return filepath.Join(d.Path, "incoming") }

// RaftLog returns the directory of the Raft log within a replica.
func RaftLog(replica string) string { return filepath.Join(replica, "raft") }

func (d MemberDir) replicas() string { return filepath.Join(d.Path, "replica") }

func (d MemberDir) replica(n uint64) string {
	return filepath.Join(d.replicas(), fmt.Sprintf("%020d", n))
}

// numbers lists the replicas, the current one last.
func (d MemberDir) numbers() ([]uint64, error) {
	found, _, err := Numbered(d.replicas(), "")
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return slices.Sorted(maps.Keys(found)), err
}

// Replica returns the directory of the current replica.
func (d MemberDir) Replica() (string, error) {
	numbers, err := d.numbers()
	if err != nil {
		return "", err
	}
	if len(numbers) == 0 {
		return "", fmt.Errorf("%w: %s is empty or missing", ErrDamaged, d.replicas())
	}
	return d.replica(slices.Max(numbers)), nil
}

// Install durably makes the incoming replica the current one, and returns its directory. All of its
// files must be synced.
func (d MemberDir) Install() (string, error) {
	numbers, err := d.numbers()
	if err != nil {
		return "", err
	}
	if err := MakeDir(d.replicas()); err != nil {
		return "", err
	}
	path := d.replica(slices.Max(append(numbers, 0)) + 1)
	if err := os.Rename(d.Incoming(), path); err != nil {
		return "", err
	}
	return path, errors.Join(SyncDir(d.replicas()), SyncDir(d.Path))
}

// SingleNodeParts are the directories in which a single node keeps its data.
var SingleNodeParts = []string{"wal", "checkpoints", "segments", "dedup", "cold", "cache"}

// RemoveReplaced deletes what the replica in the directory current has replaced: older replicas, and
// the files of the single node that the member was made from.
func (d MemberDir) RemoveReplaced(current string) error {
	numbers, err := d.numbers()
	for _, n := range numbers {
		if d.replica(n) < current {
			err = errors.Join(err, os.RemoveAll(d.replica(n)))
		}
	}
	for _, name := range SingleNodeParts {
		err = errors.Join(err, os.RemoveAll(filepath.Join(d.Path, name)))
	}
	return err
}
