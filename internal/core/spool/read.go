package spool

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"

	"queend"
	"queend/internal/base/codec"
	"queend/internal/base/datadir"
	"queend/internal/core/state"
	"queend/segment"
)

// ResumeOffset is where draining file n begins.
func ResumeOffset(s state.SpoolPosition, n uint64) int64 {
	if n == s.File {
		return max(s.Offset, int64(len(Magic)))
	}
	return int64(len(Magic))
}

// Files returns the file numbers in ascending order.
func (s *Spool) Files() ([]uint64, error) {
	byNumber, _, err := datadir.Numbered(s.dir, Suffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return slices.Sorted(maps.Keys(byNumber)), err
}

// countRecords counts records from an offset on, reading only their headers.
func countRecords(path string, from int64) (items int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close() //nolint:errcheck // only read from
	var head [headSize]byte
	for {
		if _, err := f.ReadAt(head[:], from); err != nil {
			return items, notEOF(err)
		}
		if string(head[:4]) != Mark {
			return items, nil
		}
		items++
		from += headSize + int64(binary.LittleEndian.Uint32(head[4:]))
	}
}

func notEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// Record is one spooled message.
type Record struct {
	Tenant    queend.ID
	Queue     string
	Partition string
	Message   segment.Message
	Size      int   // of its encoding
	At        int64 // the record is at [At, End) in its file
	End       int64
}

// Reader reads the records of a file that no longer grows, and can continue after damage.
type Reader struct {
	file *os.File
	in   *bufio.Reader
	Pos  int64 // offset of the next unread byte
	size int64 // of the file
}

func OpenReader(path string, from int64) (*Reader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	var magic [len(Magic)]byte
	_, err = f.ReadAt(magic[:], 0)
	if notEOF(err) != nil {
		return nil, errors.Join(err, f.Close())
	}
	if err == nil && isVersion(magic[:]) && string(magic[:]) != Magic {
		return nil, errors.Join(fmt.Errorf("%s: unknown version %q", path, magic[6:]), f.Close())
	}
	st, err := f.Stat()
	if err == nil {
		_, err = f.Seek(from, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &Reader{file: f, in: bufio.NewReaderSize(f, 1<<20), Pos: from, size: st.Size()}, nil
}

// Close closes the file.
func (r *Reader) Close() {
	_ = r.file.Close() //nolint:errcheck // only read from
}

// isVersion reports whether magic is complete for some version. A crash can leave it partial.
func isVersion(magic []byte) bool {
	return string(magic[:6]) == Magic[:6] && len(bytes.Trim(magic[6:], "0123456789")) == 0
}

// ErrDamaged means that bytes do not form a valid record.
var ErrDamaged = errors.New("not a whole record")

// Next returns the next record. With ErrDamaged, damaged holds the bytes
// up to the next record, or to the end. io.EOF ends the file.
func (r *Reader) Next() (rec *Record, damaged []byte, err error) {
	at := r.Pos
	body, raw, err := r.frame()
	if err == nil {
		if rec, err = decodeRecord(body); err == nil {
			rec.At, rec.End = at, r.Pos
			return rec, nil, nil
		}
		return nil, raw, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if errors.Is(err, ErrDamaged) {
		rest, skipErr := r.resync()
		if skipErr != nil {
			return nil, nil, skipErr // a read error, not damage
		}
		return nil, append(raw, rest...), err
	}
	return nil, nil, err
}

// frame reads a record and verifies its checksum. With ErrDamaged it has consumed raw, which is at
// least one byte.
func (r *Reader) frame() (body, raw []byte, err error) {
	head, err := r.in.Peek(headSize)
	if notEOF(err) != nil {
		return nil, nil, err // never io.EOF, after which the file is deleted
	}
	if len(head) == 0 {
		return nil, nil, io.EOF
	}
	length := 0
	if len(head) == headSize && string(head[:4]) == Mark {
		length = int(binary.LittleEndian.Uint32(head[4:]))
	}
	if length == 0 || r.size-r.Pos < int64(headSize+length) {
		return nil, r.take(1), ErrDamaged
	}
	sum := binary.LittleEndian.Uint32(head[8:])
	raw = make([]byte, headSize+length)
	if _, err := io.ReadFull(r.in, raw); err != nil {
		return nil, nil, err
	}
	r.Pos += int64(len(raw))
	if crc32.Checksum(raw[headSize:], crcTable) == sum {
		return raw[headSize:], raw, nil
	}
	// The length may be damaged, so resume after the first byte.
	if err := r.rewind(int64(len(raw) - 1)); err != nil {
		return nil, nil, err
	}
	return nil, raw[:1], ErrDamaged
}

// take consumes n bytes that Peek has returned.
func (r *Reader) take(n int) []byte {
	buf := make([]byte, n)
	n, _ = io.ReadFull(r.in, buf) //nolint:errcheck // buffered bytes need no read
	r.Pos += int64(n)
	return buf[:n]
}

func (r *Reader) rewind(n int64) error {
	r.Pos -= n
	if _, err := r.file.Seek(r.Pos, io.SeekStart); err != nil {
		return err
	}
	r.in.Reset(r.file)
	return nil
}

// resync consumes the bytes up to the next mark.
func (r *Reader) resync() (skipped []byte, err error) {
	for {
		head, err := r.in.Peek(len(Mark))
		if len(head) < len(Mark) {
			return append(skipped, r.take(len(head))...), notEOF(err)
		}
		if string(head) == Mark {
			return skipped, nil
		}
		have, _ := r.in.Peek(r.in.Buffered()) //nolint:errcheck // buffered bytes need no read
		n := bytes.Index(have[1:], []byte(Mark)) + 1
		if n == 0 {
			n = max(len(have)-len(Mark)+1, 1)
		}
		skipped = append(skipped, r.take(n)...)
	}
}

// Cut splits the output of several calls of AppendRecord after its first record.
func Cut(recs []byte) (first, rest []byte) {
	size := headSize + int(binary.LittleEndian.Uint32(recs[4:]))
	return recs[:size], recs[size:]
}

// Decode is the inverse of AppendRecord for exactly one record, whose slices point into raw. Its
// errors wrap ErrDamaged.
func Decode(raw []byte) (*Record, error) {
	if len(raw) < headSize || string(raw[:4]) != Mark || int64(binary.LittleEndian.Uint32(raw[4:])) != int64(len(raw)-headSize) ||
		binary.LittleEndian.Uint32(raw[8:]) != crc32.Checksum(raw[headSize:], crcTable) {
		return nil, ErrDamaged
	}
	rec, err := decodeRecord(raw[headSize:])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return rec, nil
}

func decodeRecord(body []byte) (*Record, error) {
	d := codec.Decoder{Buf: body}
	r := &Record{Tenant: d.ID(), Size: headSize + len(body)}
	r.Queue = d.Text()
	r.Partition = d.Text()
	codec.ReadMessage(&d, &r.Message)
	if d.Err == nil && len(d.Buf) > 0 {
		d.Fail("bytes behind the message")
	}
	return r, d.Err
}

// Read visits the records and damaged ranges of a file, in order.
func Read(path string, visit func(at int64, damaged []byte, rec *Record)) error {
	r, err := OpenReader(path, 0)
	if err != nil {
		return err
	}
	defer r.Close()
	head, err := r.in.Peek(len(Magic))
	if notEOF(err) != nil {
		return err
	}
	magic := r.take(len(head))
	if string(magic) != Magic {
		visit(0, magic, nil)
	}
	for {
		at := r.Pos
		rec, damaged, err := r.Next()
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, ErrDamaged):
			visit(at, damaged, nil)
		case err != nil:
			return err
		default:
			visit(at, nil, rec)
		}
	}
}

// DescribeDamage describes a damaged range for an operator.
func DescribeDamage(raw []byte) string {
	if bytes.HasPrefix([]byte(Magic), raw) || len(raw) < headSize {
		return fmt.Sprintf("%d bytes are no whole record", len(raw))
	}
	return fmt.Sprintf("%d bytes are no record, or one that does not match its checksum", len(raw))
}
