package broker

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
	"queend/segment"
)

// resumeOffset is where draining file n begins.
func resumeOffset(s spoolPosition, n uint64) int64 {
	if n == s.file {
		return max(s.offset, int64(len(spoolMagic)))
	}
	return int64(len(spoolMagic))
}

// files lists the numbers of the files, rising.
func (s *spool) files() ([]uint64, error) {
	byNumber, _, err := numbered(s.dir, spoolSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return slices.Sorted(maps.Keys(byNumber)), err
}

// countSpool counts the records of a file from a place on, by their heads.
func countSpool(path string, from int64) (items int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var head [spoolHead]byte
	for {
		if _, err := f.ReadAt(head[:], from); err != nil {
			return items, notEOF(err)
		}
		if string(head[:4]) != spoolMark {
			return items, nil
		}
		items++
		from += spoolHead + int64(binary.LittleEndian.Uint32(head[4:]))
	}
}

func notEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// spooled is one record of the spool.
type spooled struct {
	tenant    queend.ID
	queue     string
	partition string
	m         segment.Message
	at        int64 // of the record in the file, and where it ends
	end       int64
}

// spoolReader reads the records of a file.
type spoolReader struct {
	f    *os.File
	in   *bufio.Reader
	pos  int64 // of the next byte of in
	size int64 // of the file, which no longer grows
}

func openSpool(path string, from int64) (*spoolReader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	var magic [len(spoolMagic)]byte
	_, err = f.ReadAt(magic[:], 0)
	if notEOF(err) != nil {
		return nil, errors.Join(err, f.Close())
	}
	if err == nil && isSpoolVersion(magic[:]) && string(magic[:]) != spoolMagic {
		return nil, errors.Join(fmt.Errorf("%s: unknown version %q", path, magic[6:]), f.Close())
	}
	st, err := f.Stat()
	if err == nil {
		_, err = f.Seek(from, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &spoolReader{f: f, in: bufio.NewReaderSize(f, 1<<20), pos: from, size: st.Size()}, nil
}

// close closes the file.
func (r *spoolReader) close() {
	_ = r.f.Close() //nolint:errcheck // only read from
}

// isSpoolVersion reports whether a file begins like one of any version. A
// crash can leave a beginning of which only some bytes are there.
func isSpoolVersion(magic []byte) bool {
	return string(magic[:6]) == spoolMagic[:6] && len(bytes.Trim(magic[6:], "0123456789")) == 0
}

// errSpoolDamaged says that bytes are no record.
var errSpoolDamaged = errors.New("not a whole record")

// next returns the next record. With errSpoolDamaged, damaged holds the bytes
// up to the next record, or to the end. io.EOF ends the file.
func (r *spoolReader) next() (rec *spooled, damaged []byte, err error) {
	at := r.pos
	body, raw, err := r.frame()
	if err == nil {
		if rec, err = decodeSpooled(body); err == nil {
			rec.at, rec.end = at, r.pos
			return rec, nil, nil
		}
		return nil, raw, fmt.Errorf("%w: %w", errSpoolDamaged, err)
	}
	if errors.Is(err, errSpoolDamaged) {
		rest, skipErr := r.resync()
		if skipErr != nil {
			return nil, nil, skipErr // a read error, not damage
		}
		return nil, append(raw, rest...), err
	}
	return nil, nil, err
}

// frame reads a record whose checksum holds. On errSpoolDamaged it has taken
// raw, at least a byte, from the file.
func (r *spoolReader) frame() (body, raw []byte, err error) {
	head, err := r.in.Peek(spoolHead)
	if notEOF(err) != nil {
		return nil, nil, err // never io.EOF, after which the file is deleted
	}
	if len(head) == 0 {
		return nil, nil, io.EOF
	}
	length := 0
	if len(head) == spoolHead && string(head[:4]) == spoolMark {
		length = int(binary.LittleEndian.Uint32(head[4:]))
	}
	if length == 0 || r.size-r.pos < int64(spoolHead+length) {
		return nil, r.take(1), errSpoolDamaged
	}
	sum := binary.LittleEndian.Uint32(head[8:])
	raw = make([]byte, spoolHead+length)
	if _, err := io.ReadFull(r.in, raw); err != nil {
		return nil, nil, err
	}
	r.pos += int64(len(raw))
	if crc32.Checksum(raw[spoolHead:], spoolCRC) == sum {
		return raw[spoolHead:], raw, nil
	}
	// The length may be what is wrong: go on right behind the mark.
	if err := r.rewind(int64(len(raw) - 1)); err != nil {
		return nil, nil, err
	}
	return nil, raw[:1], errSpoolDamaged
}

// take consumes n bytes that Peek has returned.
func (r *spoolReader) take(n int) []byte {
	buf := make([]byte, n)
	n, _ = io.ReadFull(r.in, buf) //nolint:errcheck // buffered bytes need no read
	r.pos += int64(n)
	return buf[:n]
}

func (r *spoolReader) rewind(n int64) error {
	r.pos -= n
	if _, err := r.f.Seek(r.pos, io.SeekStart); err != nil {
		return err
	}
	r.in.Reset(r.f)
	return nil
}

// resync takes everything up to the next mark.
func (r *spoolReader) resync() (skipped []byte, err error) {
	for {
		head, err := r.in.Peek(len(spoolMark))
		if len(head) < len(spoolMark) {
			return append(skipped, r.take(len(head))...), notEOF(err)
		}
		if string(head) == spoolMark {
			return skipped, nil
		}
		have, _ := r.in.Peek(r.in.Buffered()) //nolint:errcheck // buffered bytes need no read
		n := bytes.Index(have[1:], []byte(spoolMark)) + 1
		if n == 0 {
			n = max(len(have)-len(spoolMark)+1, 1)
		}
		skipped = append(skipped, r.take(n)...)
	}
}

func decodeSpooled(body []byte) (*spooled, error) {
	d := decoder{buf: body}
	r := &spooled{tenant: d.id()}
	r.queue = d.text()
	r.partition = d.text()
	readMessage(&d, &r.m)
	if d.err == nil && len(d.buf) > 0 {
		d.fail("bytes behind the message")
	}
	return r, d.err
}

// readSpool hands visit what is in a spool file, in order: records, and bytes
// that are none.
func readSpool(path string, visit func(at int64, damaged []byte, rec *spooled)) error {
	r, err := openSpool(path, 0)
	if err != nil {
		return err
	}
	defer r.close()
	head, err := r.in.Peek(len(spoolMagic))
	if notEOF(err) != nil {
		return err
	}
	magic := r.take(len(head))
	if string(magic) != spoolMagic {
		visit(0, magic, nil)
	}
	for {
		at := r.pos
		rec, damaged, err := r.next()
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, errSpoolDamaged):
			visit(at, damaged, nil)
		case err != nil:
			return err
		default:
			visit(at, nil, rec)
		}
	}
}

// spoolDamage says what damaged bytes of a spool are.
func spoolDamage(raw []byte) string {
	if bytes.HasPrefix([]byte(spoolMagic), raw) || len(raw) < spoolHead {
		return fmt.Sprintf("%d bytes are no whole record", len(raw))
	}
	return fmt.Sprintf("%d bytes are no record, or one that does not match its checksum", len(raw))
}
