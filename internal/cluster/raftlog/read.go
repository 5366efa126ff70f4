package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"queend"
	"queend/log"
)

// Base returns the entry after which the log begins.
func (l *Log) Base() Base {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.contents.base.Base
}

// Commit returns the highest durable commit index, which is at least that of the base.
func (l *Log) Commit() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.contents.commit
}

// FirstIndex implements raft.Storage. It never fails.
func (l *Log) FirstIndex() (uint64, error) { return l.Base().Index + 1, nil }

// LastIndex implements raft.Storage. It never fails.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.contents.last, nil
}

// Term implements raft.Storage.
func (l *Log) Term(index uint64) (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch {
	case index < l.contents.base.Index:
		return 0, raft.ErrCompacted
	case index > l.contents.last:
		return 0, raft.ErrUnavailable
	}
	return l.contents.at(index).term, nil
}

// ConfChanges returns the configuration changes that are in the log, in order.
func (l *Log) ConfChanges() []*raftpb.Entry {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clone(l.contents.confChanges)
}

// LSNAt returns the last LSN in the entries through index. An index outside the log counts as that
// of the base or of the last entry.
func (l *Log) LSNAt(index uint64) queend.LSN {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.contents.clamped(index).lsn
}

// IndexThrough returns the highest index whose LSNAt is at most lsn, or that of the base if there
// is none.
func (l *Log) IndexThrough(lsn queend.LSN) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	c := l.contents
	n := sort.Search(int(c.last-c.base.Index), func(i int) bool { return c.at(c.base.Index+1+uint64(i)).lsn > lsn })
	return c.base.Index + uint64(n)
}

// BytesAfter returns the encoded size of the entries after index that are in the log.
func (l *Log) BytesAfter(index uint64) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.contents.at(l.contents.last).end - l.contents.clamped(index).end
}

// Entries implements raft.Storage. It reads the entries that are not cached from disk, and an
// error for invalid bytes there wraps datadir.ErrDamaged.
func (l *Log) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	for {
		entries, uncached, err := l.locate(lo, hi, maxSize)
		if err != nil || len(uncached) == 0 {
			return entries, err
		}
		overtaken, err := l.load(entries, uncached)
		if err != nil {
			return nil, fmt.Errorf("read the Raft log from entry %d: %w", lo, err)
		}
		if !overtaken {
			return entries, nil
		}
	}
}

// Cached is Entries without I/O. It returns no entries unless the first is in memory.
func (l *Log) Cached(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	entries, uncached, err := l.locate(lo, hi, maxSize)
	if len(uncached) > 0 {
		return nil, nil
	}
	return entries, err
}

// Outlines returns the entries in [lo, hi), which must be in the log, without I/O. Only configuration
// changes have their data.
func (l *Log) Outlines(lo, hi uint64) []*raftpb.Entry {
	l.mu.RLock()
	defer l.mu.RUnlock()
	entries := make([]*raftpb.Entry, hi-lo)
	for i := range entries {
		index := lo + uint64(i)
		entries[i] = &raftpb.Entry{Index: &index, Term: new(l.contents.at(index).term)}
	}
	for _, e := range l.contents.confChanges {
		if index := e.GetIndex(); index >= lo && index < hi {
			entries[index-lo] = e
		}
	}
	return entries
}

// compacted reports whether the base has passed a record.
func (l *Log) compacted(at position) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return at <= l.contents.base.position
}

// locate returns the result of Entries with nil for the first entries, which are not cached, and
// the positions of those. Records are never overwritten, so the two stay consistent even if Append
// replaces the entries before they are read.
func (l *Log) locate(lo, hi, maxSize uint64) (entries []*raftpb.Entry, uncached []position, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	c := l.contents
	switch {
	case lo <= c.base.Index:
		return nil, nil, raft.ErrCompacted
	case lo > hi || hi-1 > c.last || c.last == c.base.Index:
		return nil, nil, raft.ErrUnavailable
	}
	start := c.at(lo - 1).end
	entries = make([]*raftpb.Entry, sort.Search(int(hi-lo), func(i int) bool {
		return i > 0 && uint64(c.at(lo+uint64(i)).end-start) > maxSize
	}))
	for i := range entries {
		if entries[i] = l.cache.get(lo + uint64(i)); entries[i] == nil {
			uncached = append(uncached, c.at(lo+uint64(i)).position)
		}
	}
	return entries, uncached, nil
}

// load reads the records at the ascending positions into the start of entries. overtaken means
// that Compact has dropped them since locate: the entries are compacted by now, or were replaced.
func (l *Log) load(entries []*raftpb.Entry, positions []position) (overtaken bool, err error) {
	var n int
	var invalid error
	err = l.wal.ReadFrom(positions[0], func(at position, rec []byte) bool {
		if at == positions[n] { // any other record is a commit index or a superseded entry
			entries[n], _, invalid = decodeRecord(rec)
			n++
		}
		return invalid == nil && n < len(positions)
	})
	if errors.Is(err, log.ErrDropped) && l.compacted(positions[0]) {
		return true, nil
	}
	return false, errors.Join(fromLog(err), invalid)
}
