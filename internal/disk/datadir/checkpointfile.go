package datadir

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"

	"github.com/klauspost/compress/zstd"

	"queend"
)

// The code in checkpoint*.go reads and writes checkpoint files and joins them into chains. It treats their
// entries as opaque bytes.

// A checkpoint file, little endian; every crc is CRC-32C:
//
//	| header | frame | frame | ... | trailer |
//
//	header:  0        8             12         20       28       36      44
//	         | magic | version u32 | serial u64 | base u64 | prev u64 | lsn u64 | crc u32 |
//	frame:   | stored u32 | raw u32 | crc u32 | zstd frame of stored bytes |
//	trailer: | 0 u32 | frames u32 | durable u64 | size u64 | crc u32 |
//
// The file holds the state at exactly lsn. In a base, base is its own serial and prev is 0. A
// delta holds the changes since checkpoint prev, in the chain that starts at base. durable is an
// LSN that was durable when the file was finished, and size is the file's size.
//
// The crc of the header and of the trailer covers their preceding bytes. A frame's crc covers the
// serial (u64), the frame's index (u32), both lengths and the stored bytes, so a misplaced frame
// is detected. A frame holds whole length-prefixed entries, which state/snapshot.go defines.
const (
	CheckpointMagic           = "queenckp"
	version                   = 1
	CheckpointHeaderSize      = 8 + 4 + 4*8 + 4
	CheckpointTrailerSize     = 4 + 4 + 8 + 8 + 4
	CheckpointFrameHeaderSize = 4 + 4 + 4
	// maxFrame bounds the raw bytes of a frame, before anything is allocated.
	maxFrame = 256 << 20
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// CheckpointHeader identifies a checkpoint and its place in a chain.
type CheckpointHeader struct {
	Serial, Base, Prev uint64
	LSN                queend.LSN
}

func (h *CheckpointHeader) IsBase() bool { return h.Prev == 0 }

func (h *CheckpointHeader) encode() []byte {
	b := append(make([]byte, 0, CheckpointHeaderSize), CheckpointMagic...)
	b = binary.LittleEndian.AppendUint32(b, version)
	for _, v := range []uint64{h.Serial, h.Base, h.Prev, uint64(h.LSN)} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crcTable))
}

// CheckpointWriter writes one checkpoint file, which is valid only after Finish.
type CheckpointWriter struct {
	file     *os.File
	out      io.Writer
	header   CheckpointHeader
	zstd     *zstd.Encoder
	frames   uint32
	size     int64
	frameBuf []byte
}

func NewCheckpointWriter(f *os.File, header CheckpointHeader, pace func(int)) (*CheckpointWriter, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	w := &CheckpointWriter{file: f, out: NewBackWriter(f, pace), header: header, zstd: enc}
	return w, w.write(header.encode())
}

func (w *CheckpointWriter) write(b []byte) error {
	n, err := w.out.Write(b)
	w.size += int64(n)
	return err
}

// CheckpointFrameBytes is the raw size after which a new frame begins.
const CheckpointFrameBytes = 1 << 20

// Add appends whole entries, in as many frames as they need.
func (w *CheckpointWriter) Add(entries []byte) error {
	for len(entries) > 0 {
		n := 0
		for n < len(entries) && n < CheckpointFrameBytes {
			n += 4 + int(binary.LittleEndian.Uint32(entries[n:]))
		}
		if err := w.frame(entries[:n]); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

func (w *CheckpointWriter) frame(entries []byte) error {
	if len(entries) > maxFrame {
		return fmt.Errorf("checkpoint entry of %d bytes, at most %d", len(entries), maxFrame)
	}
	w.frameBuf = w.zstd.EncodeAll(entries, append(w.frameBuf[:0], make([]byte, CheckpointFrameHeaderSize)...))
	stored := w.frameBuf[CheckpointFrameHeaderSize:]
	binary.LittleEndian.PutUint32(w.frameBuf[0:], uint32(len(stored)))
	binary.LittleEndian.PutUint32(w.frameBuf[4:], uint32(len(entries)))
	binary.LittleEndian.PutUint32(w.frameBuf[8:], frameSum(w.header.Serial, w.frames, w.frameBuf[:8], stored))
	w.frames++
	return w.write(w.frameBuf)
}

func frameSum(serial uint64, number uint32, lengths, stored []byte) uint32 {
	var prefix [12]byte
	binary.LittleEndian.PutUint64(prefix[0:], serial)
	binary.LittleEndian.PutUint32(prefix[8:], number)
	sum := crc32.Update(crc32.Checksum(prefix[:], crcTable), crcTable, lengths)
	return crc32.Update(sum, crcTable, stored)
}

// Finish writes the trailer and syncs the file.
func (w *CheckpointWriter) Finish(durable queend.LSN) error {
	b := binary.LittleEndian.AppendUint32(nil, 0)
	b = binary.LittleEndian.AppendUint32(b, w.frames)
	b = binary.LittleEndian.AppendUint64(b, uint64(durable))
	b = binary.LittleEndian.AppendUint64(b, uint64(w.size)+CheckpointTrailerSize)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crcTable))
	if err := w.write(b); err != nil {
		return err
	}
	return w.file.Sync()
}

// CheckpointInfo describes a checkpoint file that has been read and found intact.
type CheckpointInfo struct {
	CheckpointHeader
	Path    string
	Durable queend.LSN
	Size    int64
}

var errVersion = errors.New("checkpoint format is newer than this program")

// ReadCheckpoint passes every entry of a file to visit, which may be nil. After an error the caller must
// discard those entries. Corruption wraps datadir.ErrDamaged.
func ReadCheckpoint(path string, visit func(entry []byte) error) (CheckpointInfo, error) {
	if visit == nil {
		return readFrames(path, func(f frame) ([]byte, error) { return f.entries, f.visitEntries(nil) })
	}
	// Another goroutine decompresses the next frame meanwhile, which shortens the start of a large broker.
	frames := make(chan frame, 1)
	var info CheckpointInfo
	var readErr, visitErr error
	go func() {
		defer close(frames)
		info, readErr = readFrames(path, func(f frame) ([]byte, error) {
			frames <- f
			return nil, nil // the visitor may keep the entries
		})
	}()
	for f := range frames {
		if visitErr == nil {
			visitErr = f.visitEntries(visit)
		}
	}
	if err := cmp.Or(visitErr, readErr); err != nil {
		return CheckpointInfo{}, err
	}
	return info, nil
}

// A frameSink receives a decompressed frame. It returns the buffer for the next one, or nil for a new buffer.
type frameSink func(frame) (spare []byte, err error)

// readFrames checks the checksums of a file. Unless sink is nil, it also decompresses the frames and passes them to it.
func readFrames(path string, sink frameSink) (CheckpointInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return CheckpointInfo{}, err
	}
	defer f.Close() //nolint:errcheck // only read from
	st, err := f.Stat()
	if err != nil {
		return CheckpointInfo{}, err
	}
	r := &reader{in: bufio.NewReaderSize(f, int(min(st.Size(), 1<<20))), position: position{path: path}, sink: sink}
	info, err := r.read()
	if err != nil {
		return CheckpointInfo{}, err
	}
	if st.Size() != info.Size || r.at != info.Size {
		return CheckpointInfo{}, r.damage("the file has %d bytes, its trailer says %d", st.Size(), info.Size)
	}
	return info, nil
}

// ReadCheckpointHeader reads only the header of a checkpoint file.
func ReadCheckpointHeader(path string) (CheckpointHeader, error) {
	f, err := os.Open(path)
	if err != nil {
		return CheckpointHeader{}, err
	}
	defer f.Close() //nolint:errcheck // only read from
	return (&reader{in: f, position: position{path: path}}).header()
}

type reader struct {
	position
	in     io.Reader
	sink   frameSink
	zstd   *zstd.Decoder
	stored []byte // reused between frames
	spare  []byte // the buffer that sink has returned
}

// frame holds the entries that end at a position.
type frame struct {
	position
	entries []byte
}

type position struct {
	path string
	at   int64
}

func (r position) damage(format string, args ...any) error {
	return &OffsetError{At: r.at, Err: fmt.Errorf("%w: checkpoint %s: byte %d: %s", ErrDamaged, r.path, r.at, fmt.Sprintf(format, args...))}
}

func (r *reader) fill(b []byte) error {
	n, err := io.ReadFull(r.in, b)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return r.damage("ends early")
	}
	r.at += int64(n)
	return err
}

func (r *reader) read() (CheckpointInfo, error) {
	info := CheckpointInfo{Path: r.path}
	var err error
	if info.CheckpointHeader, err = r.header(); err != nil {
		return info, err
	}
	r.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxFrame),
		zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		return info, err
	}
	defer r.zstd.Close()
	for frames := uint32(0); ; frames++ {
		var head [8]byte
		if err := r.fill(head[:]); err != nil {
			return info, err
		}
		stored, raw := binary.LittleEndian.Uint32(head[0:]), binary.LittleEndian.Uint32(head[4:])
		if stored == 0 {
			if raw != frames {
				return info, r.damage("trailer counts %d frames, there are %d", raw, frames)
			}
			return info, r.trailer(&info, head[:])
		}
		if err := r.frame(info.Serial, frames, head[:], stored, raw); err != nil {
			return info, err
		}
	}
}

func (r *reader) header() (h CheckpointHeader, err error) {
	var b [CheckpointHeaderSize]byte
	if err := r.fill(b[:]); err != nil {
		return h, err
	}
	body := b[:CheckpointHeaderSize-4]
	if string(b[:8]) != CheckpointMagic ||
		crc32.Checksum(body, crcTable) != binary.LittleEndian.Uint32(b[CheckpointHeaderSize-4:]) {
		return h, r.damage("header does not match its checksum")
	}
	if v := binary.LittleEndian.Uint32(b[8:]); v != version {
		return h, fmt.Errorf("checkpoint %s: version %d: %w", r.path, v, errVersion)
	}
	for i, v := range []*uint64{&h.Serial, &h.Base, &h.Prev, (*uint64)(&h.LSN)} {
		*v = binary.LittleEndian.Uint64(b[12+8*i:])
	}
	return h, nil
}

func (r *reader) frame(serial uint64, number uint32, lengths []byte, stored, raw uint32) error {
	if stored > maxFrame || raw > maxFrame {
		return r.damage("frame of %d bytes is out of range", max(stored, raw))
	}
	var sum [4]byte
	if err := r.fill(sum[:]); err != nil {
		return err
	}
	data, err := r.take(stored)
	if err != nil {
		return err
	}
	if frameSum(serial, number, lengths, data) != binary.LittleEndian.Uint32(sum[:]) {
		return r.damage("frame %d does not match its checksum", number)
	}
	if r.sink == nil {
		return nil
	}
	const slack = 16 // lets the decoder copy whole words
	entries, err := r.zstd.DecodeAll(data, slices.Grow(r.spare[:0], int(raw)+slack))
	if err != nil || len(entries) != int(raw) {
		return r.damage("frame %d does not decode", number)
	}
	r.spare, err = r.sink(frame{r.position, entries})
	return err
}

// take reads n bytes in steps, so that a damaged length allocates little more
// than the file has.
func (r *reader) take(n uint32) ([]byte, error) {
	data := r.stored[:0]
	for left := int(n); left > 0; {
		step := min(left, 1<<20)
		at := len(data)
		data = slices.Grow(data, step)[:at+step]
		if err := r.fill(data[at:]); err != nil {
			return nil, err
		}
		left -= step
	}
	r.stored = data
	return data, nil
}

func (f frame) visitEntries(visit func([]byte) error) error {
	for b := f.entries; len(b) > 0; {
		if len(b) < 4 || int64(binary.LittleEndian.Uint32(b)) > int64(len(b)-4) {
			return f.damage("an entry runs past its frame")
		}
		n := int(binary.LittleEndian.Uint32(b))
		if visit != nil {
			if err := visit(b[4 : 4+n]); err != nil {
				return f.damage("%v", err)
			}
		}
		b = b[4+n:]
	}
	return nil
}

func (r *reader) trailer(info *CheckpointInfo, head []byte) error {
	var b [CheckpointTrailerSize]byte
	copy(b[:], head)
	if err := r.fill(b[8:]); err != nil {
		return err
	}
	if crc32.Checksum(b[:CheckpointTrailerSize-4],
		crcTable) != binary.LittleEndian.Uint32(b[CheckpointTrailerSize-4:]) {
		return r.damage("trailer does not match its checksum")
	}
	info.Durable = queend.LSN(binary.LittleEndian.Uint64(b[8:]))
	info.Size = int64(binary.LittleEndian.Uint64(b[16:]))
	return nil
}
