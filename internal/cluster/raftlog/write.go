package raftlog

import (
	"bytes"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// keepBufferBytes is the size of the largest buffer that is reused for the next Append.
const keepBufferBytes = 4 << 20

// Append makes entries and a commit index durable with one sync, on the caller's goroutine. If the
// first entry's index is not above the last one, the entries replace that suffix of the log. A
// commit index below the stored one is ignored, and if nothing is new, nothing is written.
//
// It returns an error without writing if the entries leave a gap, replace a committed entry or
// break CL5, or if commit lies beyond the resulting log.
func (l *Log) Append(entries []*raftpb.Entry, commit uint64) error {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.append(entries, commit); err != nil {
		return fmt.Errorf("append to the Raft log: %w", err)
	}
	return nil
}

func (l *Log) append(entries []*raftpb.Entry, commit uint64) error {
	if err := l.wal.Err(); err != nil {
		return err
	}
	stored := l.Commit()
	if commit = max(commit, stored); len(entries) == 0 && commit == stored {
		return nil
	}
	start, err := l.start(entries, commit)
	if err != nil {
		return err
	}
	if err := l.encode(start, entries, commit); err != nil {
		return err
	}
	if err := l.write(start); err != nil {
		return err
	}
	l.publish(entries, commit)
	if l.unrolled.Add(int64(len(l.buf))) >= generationBytes {
		l.Roll()
	}
	if cap(l.buf) > keepBufferBytes {
		l.buf, l.slots = nil, nil
	}
	return l.markEnd(false)
}

// start checks that entries and commit fit the log, and returns the slot before the entries.
func (l *Log) start(entries []*raftpb.Entry, commit uint64) (s slot, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	last := l.contents.last
	if len(entries) > 0 {
		if s, err = l.contents.before(entries[0].GetIndex()); err != nil {
			return slot{}, err
		}
		last = entries[0].GetIndex() + uint64(len(entries)) - 1
	}
	if commit > last {
		return slot{}, fmt.Errorf("the commit index %d lies beyond the last entry, %d", commit, last)
	}
	return s, nil
}

// encode checks the entries, which follow s, and fills slots and buf with their slots and records.
func (l *Log) encode(s slot, entries []*raftpb.Entry, commit uint64) (err error) {
	l.slots, l.buf = l.slots[:0], l.buf[:0]
	if len(entries) == 0 {
		l.buf = appendRecordHeader(l.buf, commit)
		return nil
	}
	total := 0
	for i, e := range entries {
		if want := entries[0].GetIndex() + uint64(i); e.GetIndex() != want {
			return fmt.Errorf("entry %d stands where %d must follow", e.GetIndex(), want)
		}
		size := proto.Size(e)
		if s, err = s.follow(e, size); err != nil {
			return err
		}
		l.slots = append(l.slots, s)
		total += recordHeaderBytes + size
	}
	l.buf = slices.Grow(l.buf, total)
	for _, e := range entries {
		// A crash may keep only a prefix of the records, so none vouches for a later entry.
		l.buf = appendRecordHeader(l.buf, min(commit, e.GetIndex()))
		if l.buf, err = (proto.MarshalOptions{UseCachedSize: true}).MarshalAppend(l.buf, e); err != nil {
			return fmt.Errorf("entry %d: %w", e.GetIndex(), err)
		}
	}
	return nil
}

// write makes the records in buf durable and notes their positions in slots, which follow before.
func (l *Log) write(before slot) error {
	l.wal.BeginCommitBatch()
	if len(l.slots) == 0 {
		l.wal.Append(l.buf)
	}
	rest := l.buf
	for i, s := range l.slots {
		size := recordHeaderBytes + s.end - before.end
		l.slots[i].position = l.wal.Append(rest[:size])
		rest, before = rest[size:], s
	}
	return l.wal.EndTurn()
}

// publish shows what has become durable to the readers.
func (l *Log) publish(entries []*raftpb.Entry, commit uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, e := range entries {
		l.contents.put(e, l.slots[i])
		l.cache.put(e)
	}
	l.contents.commit = commit
}

// Roll begins a new generation in the background, so that Compact can drop the current one. Append
// does so by itself about every 64 MiB.
func (l *Log) Roll() {
	l.unrolled.Store(0)
	l.wal.Roll()
}

// Compact durably makes the entry at index the base, with config as its members, and then drops
// the generations that hold nothing after it. It does nothing unless index is above the base.
//
// The caller must know that the entry is committed. The stored commit index can lag behind that
// knowledge, and is then raised first.
func (l *Log) Compact(index uint64, config []byte) error {
	l.compacting.Lock()
	defer l.compacting.Unlock()
	if index <= l.Base().Index {
		return nil
	}
	if err := l.compact(index, config); err != nil {
		return fmt.Errorf("compact the Raft log through entry %d: %w", index, err)
	}
	return nil
}

func (l *Log) compact(index uint64, config []byte) error {
	if err := l.wal.Err(); err != nil {
		return err
	}
	if index > l.Commit() {
		if err := l.Append(nil, index); err != nil {
			return err
		}
	}
	l.mu.RLock()
	s := *l.contents.at(index)
	l.mu.RUnlock()
	base := storedBase{Base{Index: index, Term: s.term, LSN: s.lsn, Config: bytes.Clone(config)}, s.position}
	if err := writeBase(l.dir, base); err != nil {
		return err
	}
	l.mu.Lock()
	l.contents.compact(base)
	l.cache.compact(index)
	l.mu.Unlock()
	return l.wal.DropThrough(base.position)
}
