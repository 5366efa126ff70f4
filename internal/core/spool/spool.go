// Package spool stores the pushes that arrive during maintenance, until package produce drains
// them into the log. A cluster uses only the encoding of records, and keeps them in a hidden queue.
package spool

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"queend"
	"queend/internal/base/codec"
	"queend/internal/base/datadir"
	"queend/internal/core/state"
	"queend/segment"
)

// A spool file is named <number>.spool, and numbers are never reused. It has Magic and then one
// record per message in arrival order, little endian:
//
//	0            4            8         12        12+length
//	| mark "SPRC" | length u32 | crc u32 | body    |
//	body: | tenant 16 | queue | partition | message as in codec/message.go |
//
// crc is CRC-32C of the body. The mark lets a reader find the next record after damage. Payloads
// of encrypted queues are encrypted and flagged here too (R100).
const (
	Magic    = "QSPOOL01"
	Mark     = "SPRC"
	Suffix   = ".spool"
	headSize = 12
	maxItems = 10000    // a file is closed once it has this many records
	maxBytes = 64 << 20 // a file is closed once it has this many bytes
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// Spool appends records with group commit: a push calls Join and then Commit. It is safe for
// concurrent use.
type Spool struct {
	dir    string
	sync   bool          // fsync every write
	Signal chan struct{} // receives a value when there may be something to drain
	logger *slog.Logger

	mu   sync.Mutex // guards next
	next *Group

	writing sync.Mutex // held while writing; guards the next four fields
	file    *os.File   // nil: the next write begins a new one
	number  uint64     // the highest file number so far
	items   int        // records in file
	size    int64      // bytes in file

	failing sync.Mutex // held while the files under failed/ change

	Pending     atomic.Int64 // items not drained yet
	Failed      atomic.Int64 // files under failed/
	FailedBytes atomic.Int64 // their bytes
}

// New returns the spool in dir, which the first write creates. Call Recover before writing.
func New(dir string, sync bool, logger *slog.Logger) *Spool {
	return &Spool{dir: dir, sync: sync, Signal: make(chan struct{}, 1), logger: logger}
}

// Recover counts what an earlier run has left in the spool after the drained position.
// It passes errors to report and continues, because they must not prevent a start.
func (s *Spool) Recover(drained state.SpoolPosition, report func(error)) {
	s.number = drained.File
	files, err := s.Files()
	if err != nil {
		report(err)
		return
	}
	for _, n := range files {
		s.number = max(s.number, n)
		if n < drained.File {
			continue // the drain deletes it
		}
		items, err := countRecords(s.Path(n), ResumeOffset(drained, n))
		if err != nil {
			report(err)
		}
		s.Pending.Add(items)
	}
	failed, err := s.ListFailed()
	for _, id := range failed {
		s.number = max(s.number, id.File) // a file that held only damage has not moved the position
	}
	if err := cmp.Or(err, s.countFailed()); err != nil {
		report(err)
	}
	s.WakeDrain()
}

func (s *Spool) newestFile() uint64 {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.number
}

// Remove deletes a file that has been drained.
func (s *Spool) Remove(n uint64) error {
	return datadir.ChangeDir(s.dir, func() error { return os.Remove(s.Path(n)) })
}

// Group collects records that share one write and one sync.
type Group struct {
	buf   []byte
	items int
	done  bool
	err   error
}

// Path returns the path of file n.
func (s *Spool) Path(n uint64) string {
	return filepath.Join(s.dir, fmt.Sprintf("%020d%s", n, Suffix))
}

// Join adds records to the group that is written next.
func (s *Spool) Join(recs []byte, items int) *Group {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.next
	if g == nil {
		g = &Group{}
		s.next = g
	}
	g.buf = append(g.buf, recs...)
	g.items += items
	return g
}

// Commit makes a group durable, unless another of its members has done that.
func (s *Spool) Commit(g *Group) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if g.done {
		return g.err
	}
	s.mu.Lock()
	s.next = nil // close the group to new members
	s.mu.Unlock()
	g.done, g.err = true, s.write(g)
	if g.err == nil {
		s.Pending.Add(int64(g.items))
	}
	g.buf = nil
	return g.err
}

// write appends a group. A file is closed after an error, and its complete records are still
// drained.
func (s *Spool) write(g *Group) (err error) {
	if s.file == nil {
		if err = s.createFile(); err != nil {
			return err
		}
	}
	if _, err = s.file.Write(g.buf); err == nil && s.sync {
		err = s.file.Sync()
	}
	s.items += g.items
	s.size += int64(len(g.buf))
	if err != nil || s.items >= maxItems || s.size >= maxBytes {
		err = errors.Join(err, s.closeFile())
	}
	return err
}

func (s *Spool) createFile() error {
	if err := datadir.MakeDir(s.dir); err != nil {
		return err
	}
	s.number++
	s.items, s.size = 0, int64(len(Magic))
	err := datadir.ChangeDir(s.dir, func() (err error) {
		s.file, err = os.OpenFile(s.Path(s.number), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err == nil {
			_, err = s.file.WriteString(Magic)
		}
		return err
	})
	if err != nil {
		return errors.Join(err, s.closeFile())
	}
	return nil
}

func (s *Spool) closeFile() error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	s.file = nil
	return err
}

// Rotate closes the current file, so that it can be drained.
func (s *Spool) Rotate() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.closeFile()
}

// WakeDrain signals the drain without blocking.
func (s *Spool) WakeDrain() {
	select {
	case s.Signal <- struct{}{}:
	default:
	}
}

// AppendRecord appends the record of a message to dst.
func AppendRecord(dst []byte, tenant queend.ID, queue, partition string, m *segment.Message) []byte {
	at := len(dst)
	e := codec.Encoder{Buf: append(dst, Mark+"\x00\x00\x00\x00\x00\x00\x00\x00"...)}
	e.ID(tenant)
	e.Text(queue)
	e.Text(partition)
	codec.AppendMessage(&e, m)
	body := e.Buf[at+headSize:]
	binary.LittleEndian.PutUint32(e.Buf[at+4:], uint32(len(body)))
	binary.LittleEndian.PutUint32(e.Buf[at+8:], crc32.Checksum(body, crcTable))
	return e.Buf
}
