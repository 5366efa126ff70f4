package datadir

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"

	"queend"
	"queend/log"
)

// This file is the storage journal of a cluster member. It logs the local records, which
// describe the segment files of this member and must never reach another.
//
// A local record is applied in memory at once, between two replicated records, and is tagged with
// the LSN of the one that it follows. A start replays both streams in that order. The record is
// written only when that LSN is durable, so the journal holds nothing that a change of leader could
// undo, and its tags prove how far the replicated log must reach (CL9).
//
// The journal is an instance of package log, whose LSNs are called positions here. A record is
//
//	| tag u64, little endian | state.Record |
//
// A record with nothing after its tag marks the cut of a checkpoint.

// JournalPosition numbers the records of a journal.
type JournalPosition = queend.LSN

const tagBytes = 8

// Replicated is the log whose LSNs the tags name.
type Replicated interface {
	Durable() queend.LSN
	Wait(ctx context.Context, lsn queend.LSN) error
}

// Journal is an open storage journal. It is safe for concurrent use.
type Journal struct {
	log        *log.Log
	replicated Replicated

	mu   sync.Mutex
	held [][]byte // records whose tags may not be durable yet, in order
}

// CreateJournal makes an empty journal whose first record will follow a position.
func CreateJournal(c log.Config, after JournalPosition) error {
	c.Writer = log.WriterTidwall
	return log.Rewrite(c, log.Span{First: after + 1, Last: after}, nil)
}

// OpenJournal opens a journal and passes the local records after a position to replay, as log.Open does.
func OpenJournal(c log.Config, after JournalPosition, replicated Replicated, replay func(tag queend.LSN, rec []byte) error) (*Journal, log.Recovery, error) {
	c.Writer = log.WriterTidwall // it is written seldom, and needs no preallocated files
	l, recovery, err := log.Open(c, after, func(_ JournalPosition, raw []byte) error {
		return visitRecord(raw, replay)
	})
	if err != nil {
		return nil, recovery, err
	}
	return &Journal{log: l, replicated: replicated}, recovery, nil
}

// ScanJournal passes the local records in a span of positions to visit, and changes nothing. The journal
// in dir may be in use, provided that these records are durable and none is dropped meanwhile.
func ScanJournal(dir string, span log.Span, visit func(tag queend.LSN, rec []byte) error) error {
	next := span.First
	_, err := log.Scan(dir, func(g log.Group) error {
		for at, raw := range g.Records() {
			if at != next || at > span.Last {
				continue
			}
			if err := visitRecord(raw, visit); err != nil {
				return err
			}
			next++
		}
		return nil
	})
	if err == nil && next <= span.Last {
		err = fmt.Errorf("%w: record %d is not in the storage journal %s", log.ErrDamaged, next, dir)
	}
	return err
}

// DecodeJournalRecord splits a record of the journal into its tag and the local record, which is empty for a cut.
func DecodeJournalRecord(raw []byte) (tag queend.LSN, rec []byte, err error) {
	if len(raw) < tagBytes {
		return 0, nil, fmt.Errorf("%w: a record of the storage journal has only %d bytes", log.ErrDamaged, len(raw))
	}
	return tagOf(raw), raw[tagBytes:], nil
}

// visitRecord decodes a record of the journal, and passes it to visit unless it marks a cut.
func visitRecord(raw []byte, visit func(tag queend.LSN, rec []byte) error) error {
	tag, rec, err := DecodeJournalRecord(raw)
	if len(rec) == 0 {
		return err
	}
	return visit(tag, rec)
}

func tagOf(raw []byte) queend.LSN { return queend.LSN(binary.LittleEndian.Uint64(raw)) }

// Append adds a local record that follows the replicated record tag, and returns its position. It
// does not wait, and nothing is written before Sync or Close.
func (j *Journal) Append(tag queend.LSN, rec []byte) JournalPosition {
	raw := append(binary.LittleEndian.AppendUint64(make([]byte, 0, tagBytes+len(rec)), uint64(tag)), rec...)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.held = append(j.held, raw)
	return j.last()
}

// Cut marks the cut of a checkpoint at an LSN, and returns the position of the mark.
func (j *Journal) Cut(lsn queend.LSN) JournalPosition { return j.Append(lsn, nil) }

// Last returns the position of the last record appended.
func (j *Journal) Last() JournalPosition {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.last()
}

func (j *Journal) last() JournalPosition { return j.log.Last() + JournalPosition(len(j.held)) }

// Durable returns the position through which the journal is durable.
func (j *Journal) Durable() JournalPosition { return j.log.Durable() }

// Sync returns when every record appended so far is durable, and with it the replicated records
// that it follows.
func (j *Journal) Sync() error {
	var tag queend.LSN
	j.mu.Lock()
	if n := len(j.held); n > 0 {
		tag = tagOf(j.held[n-1])
	}
	j.mu.Unlock()
	if err := j.replicated.Wait(context.Background(), tag); err != nil {
		return err
	}
	return j.log.Wait(context.Background(), j.release())
}

// release passes the records whose tags are durable on to the log, and returns the log's last
// position. A cut ends a generation, so that what precedes it can be dropped.
func (j *Journal) release() JournalPosition {
	j.mu.Lock()
	defer j.mu.Unlock()
	for durable := j.replicated.Durable(); len(j.held) > 0 && tagOf(j.held[0]) <= durable; j.held = j.held[1:] {
		j.log.Append(j.held[0])
		if len(j.held[0]) == tagBytes {
			j.log.Roll()
		}
		j.held[0] = nil
	}
	return j.log.Last()
}

// DropThrough deletes the part of the journal that no checkpoint needs, as log.DropThrough does.
func (j *Journal) DropThrough(at JournalPosition) error { return j.log.DropThrough(at) }

// Close writes the records whose tags are durable, discards the others, and closes the journal.
func (j *Journal) Close() error {
	j.release()
	return j.log.Close()
}
