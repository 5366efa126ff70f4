package raftlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"queend/internal/disk/datadir"
	"queend/log"
)

// Verify makes the checks of Open on the closed log in dir, without changing it. It ignores a torn
// tail, which Open would cut off.
func Verify(dir string) (base Base, lastIndex, commit uint64, err error) {
	c, err := readContents(dir)
	if err != nil {
		return Base{}, 0, 0, fmt.Errorf("verify the Raft log: %w", err)
	}
	return c.base.Base, c.last, c.commit, nil
}

// Read verifies the closed log in dir and then passes its entries to visit in order, without those
// that were compacted or replaced. It changes nothing, and stops at an error of visit, which it
// wraps. visit may keep the entries.
func Read(dir string, visit func(*raftpb.Entry) error) error {
	c, err := readContents(dir)
	if err == nil {
		next := c.base.Index + 1
		err = scan(dir, c.base.position, func(at position, rec []byte) error {
			if next > c.last || at != c.at(next).position {
				return nil
			}
			next++
			e, _, err := decodeRecord(rec)
			if err != nil {
				return err
			}
			return visit(e)
		})
	}
	if err != nil {
		return fmt.Errorf("read the Raft log: %w", err)
	}
	return nil
}

// RecordsDir returns the directory in which the log in dir keeps its files of package log.
func RecordsDir(dir string) string { return filepath.Join(dir, walName) }

// DecodeRecord returns the entry, which may be nil, and the commit index in a record of those files.
func DecodeRecord(rec []byte) (e *raftpb.Entry, commit uint64, err error) { return decodeRecord(rec) }

// IsVote reports whether a file that begins with head is a vote.
func IsVote(head string) bool { return strings.HasPrefix(head, voteMagic) }

// IsBase reports whether a file that begins with head is the base of a log.
func IsBase(head string) bool { return strings.HasPrefix(head, baseMagic) }

// IsEndMark reports whether a file that begins with head is the end mark of a log.
func IsEndMark(head string) bool { return strings.HasPrefix(head, endMagic) }

// ReadEndMark returns the end mark in a file.
func ReadEndMark(path string) (EndMark, error) { return readFile(path, decodeEndMark) }

// ConfirmedIndex returns the entry that the end mark of the closed log in dir names, or 0 if it has no mark that does.
func ConfirmedIndex(dir string) (uint64, error) {
	m, err := ReadEndMark(filepath.Join(dir, endName))
	if errors.Is(err, datadir.ErrDamaged) || m.Index == noEntry { // a crash may leave the mark torn or missing
		return 0, nil
	}
	return m.Index, err
}

// ReadBaseFile returns the base in a file, and the number of the record after which replay begins.
func ReadBaseFile(path string) (Base, uint64, error) {
	b, err := readFile(path, decodeBase)
	return b.Base, uint64(b.position), err
}

func readContents(dir string) (*contents, error) {
	base, err := readBase(dir)
	if err != nil {
		return nil, err
	}
	c := newContents(base)
	return c, scan(dir, base.position, c.replay)
}

// scan passes the records after a position to visit, and fails if any of them is lost.
func scan(dir string, after position, visit func(position, []byte) error) error {
	dir = RecordsDir(dir)
	report, err := log.ScanProven(dir, after, func(g log.Group) error {
		for at, rec := range g.Records() {
			if at <= after {
				continue
			}
			if err := visit(at, rec); err != nil {
				return err
			}
		}
		return nil
	})
	switch {
	case report.Err() != nil: // names the cause, whereas visit sees only the resulting gap
		return damaged(report.Err())
	case err != nil:
		return err
	case report.First > after+1:
		return damaged(fmt.Errorf("%s begins with record %d, but record %d is needed", dir, report.First, after+1))
	}
	return nil
}
