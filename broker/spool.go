package broker

import (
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
	"queend/segment"
)

// A spool file <number>.spool holds pushes that maintenance mode has put off,
// in the order of their coming. Numbers rise and are not reused. It begins
// with spoolMagic; then one record per item, little endian:
//
//	0            4            8         12        12+length
//	| mark "SPRC" | length u32 | crc u32 | body    |
//	body: | tenant 16 | queue | partition | message as message.go draws it |
//
// crc is CRC-32C of the body. With the mark, reading finds the next record
// behind a damaged one. A payload that the queue's flag covers is encrypted
// here too (R100), and the message says so.
const (
	spoolMagic    = "QSPOOL01"
	spoolMark     = "SPRC"
	spoolSuffix   = ".spool"
	spoolHead     = 12
	spoolMaxItems = 10000    // in one file
	spoolMaxBytes = 64 << 20 // of a file, after which the next one begins
)

var spoolCRC = crc32.MakeTable(crc32.Castagnoli)

// spool is the writing side of the spool and its figures.
type spool struct {
	dir    string
	sync   bool          // wait for the disk
	signal chan struct{} // receives a value when there may be something to drain
	logger *slog.Logger

	mu   sync.Mutex // guards next
	next *spoolGroup

	writing sync.Mutex // guards the rest, held while writing
	file    *os.File   // nil: the next write begins a new one
	number  uint64     // highest ever
	items   int        // in file
	size    int64      // of file

	pending     atomic.Int64 // items not drained yet
	failed      atomic.Int64 // files set aside
	failedBytes atomic.Int64 // their bytes
}

// newSpool returns the spool in a directory, which is created by the first write. Call
// recover before writing.
func newSpool(dir string, sync bool, logger *slog.Logger) *spool {
	return &spool{dir: dir, sync: sync, signal: make(chan struct{}, 1), logger: logger}
}

// recover counts what an earlier run has left in the spool after the drained position.
// It passes errors to report and continues, because they must not prevent a start.
func (s *spool) recover(drained spoolPosition, report func(error)) {
	s.number = drained.file
	files, err := s.files()
	if err != nil {
		report(err)
		return
	}
	for _, n := range files {
		s.number = max(s.number, n)
		if n < drained.file {
			continue // the drain deletes it
		}
		items, err := countSpool(s.path(n), resumeOffset(drained, n))
		if err != nil {
			report(err)
		}
		s.pending.Add(items)
	}
	if err := s.countFailed(); err != nil {
		report(err)
	}
	s.wakeDrain()
}

// remove deletes a file that has been drained.
func (s *spool) remove(n uint64) error { return errors.Join(os.Remove(s.path(n)), syncDir(s.dir)) }

// spoolGroup collects records that share one write and one sync.
type spoolGroup struct {
	buf   []byte
	items int
	done  bool
	err   error
}

// path is where a spool file is.
func (s *spool) path(n uint64) string {
	return filepath.Join(s.dir, fmt.Sprintf("%020d%s", n, spoolSuffix))
}

// join adds records to the group that is written next.
func (s *spool) join(recs []byte, items int) *spoolGroup {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.next
	if g == nil {
		g = &spoolGroup{}
		s.next = g
	}
	g.buf = append(g.buf, recs...)
	g.items += items
	return g
}

// commit makes a group durable, unless another of its members has done that.
func (s *spool) commit(g *spoolGroup) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if g.done {
		return g.err
	}
	s.mu.Lock()
	s.next = nil // nobody joins any more
	s.mu.Unlock()
	g.done, g.err = true, s.write(g)
	if g.err == nil {
		s.pending.Add(int64(g.items))
	}
	g.buf = nil
	return g.err
}

// write appends a group to the file. A file that failed is not written to
// again; what the write left of it is read as far as it is whole.
func (s *spool) write(g *spoolGroup) (err error) {
	if s.file == nil {
		if err = s.begin(); err != nil {
			return err
		}
	}
	if _, err = s.file.Write(g.buf); err == nil && s.sync {
		err = s.file.Sync()
	}
	s.items += g.items
	s.size += int64(len(g.buf))
	if err != nil || s.items >= spoolMaxItems || s.size >= spoolMaxBytes {
		err = errors.Join(err, s.end())
	}
	return err
}

// begin makes the next file.
func (s *spool) begin() error {
	if err := makeDir(s.dir); err != nil {
		return err
	}
	s.number++
	f, err := os.OpenFile(s.path(s.number), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	s.file, s.items, s.size = f, 0, int64(len(spoolMagic))
	if _, err = f.WriteString(spoolMagic); err == nil && s.sync {
		err = syncDir(s.dir)
	}
	if err != nil {
		return errors.Join(err, s.end())
	}
	return nil
}

// end closes the file.
func (s *spool) end() error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	s.file = nil
	return err
}

// rotate ends the file that is being written, so that it can be drained.
func (s *spool) rotate() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.end()
}

// wakeDrain tells the drain to look.
func (s *spool) wakeDrain() {
	select {
	case s.signal <- struct{}{}:
	default:
	}
}

// spoolRecord appends an item as a record.
func spoolRecord(dst []byte, tenant queend.ID, queue, partition string, m *segment.Message) []byte {
	at := len(dst)
	e := encoder{buf: append(dst, spoolMark+"\x00\x00\x00\x00\x00\x00\x00\x00"...)}
	e.id(tenant)
	e.text(queue)
	e.text(partition)
	appendMessage(&e, m)
	body := e.buf[at+spoolHead:]
	binary.LittleEndian.PutUint32(e.buf[at+4:], uint32(len(body)))
	binary.LittleEndian.PutUint32(e.buf[at+8:], crc32.Checksum(body, spoolCRC))
	return e.buf
}
