package timeline

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/zstd"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/log"
)

// A log object holds consecutive records. Its numbers are little endian, and each crc is the CRC-32C of the part
// before it:
//
//	| magic | version u16 | Header | crc u32 | zstd frames of the records | crc u32 |
//	a record: | length uvarint | bytes |
//
// Its key is the LSN after the last record of the previous object, or FirstKey. That is also its first record, unless
// it begins a period.

const (
	logFolder   = "log/"
	logMagic    = "QSHP"
	crcBytes    = 4
	headerBytes = len(logMagic) + 2 + (2 + 16 + 5*8 + 4) + crcBytes

	// FirstKey is the key of a timeline's first log object.
	FirstKey queend.LSN = 1
	// LogBytes is the size of its records at which a log object is full.
	LogBytes = 16 << 20
	// maxLogBytes bounds an object and its records. It allows for a largest record in an object that was nearly full.
	maxLogBytes = 2*LogBytes + log.MaxRecord
)

// Header describes the records of a log object.
type Header struct {
	Format   uint16 // the data format that they need
	Timeline queend.ID
	// Since is the first record of a period without a gap. An object continues only a base of the same period.
	Since               queend.LSN
	First, Last         queend.LSN
	FirstTime, LastTime int64  // wall time in microseconds
	Bytes               uint32 // of the records with their lengths, before compression
}

// frameBytes is how many bytes are compressed at once. The encoder needs no history for a single block, and finds it
// in the CPU's cache.
const frameBytes = 64 << 10

// LogWriter builds log objects, one after the other.
type LogWriter struct {
	encoder *zstd.Encoder
	frame   []byte // the bytes that are not compressed yet
	data    []byte // the object, with room for its header
	bytes   int    // of its records
	last    int    // the size of the last object
}

// NewLogWriter returns a writer. Each object begins with Begin.
func NewLogWriter() *LogWriter {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithEncoderCRC(false), zstd.WithWindowSize(2*frameBytes))
	if err != nil {
		panic(err) // the options are constants
	}
	return &LogWriter{encoder: encoder, frame: make([]byte, 0, frameBytes)}
}

// Begin begins an object, and expects it to be about as large as the last one.
func (w *LogWriter) Begin() {
	expected := min(w.last+w.last/8, LogBytes)
	w.frame, w.data, w.bytes = w.frame[:0], make([]byte, headerBytes, headerBytes+expected), 0
}

// Add appends a record, and reports whether there is room for another.
func (w *LogWriter) Add(rec []byte) (room bool) {
	var length [binary.MaxVarintLen64]byte
	w.write(binary.AppendUvarint(length[:0], uint64(len(rec))))
	w.write(rec)
	return w.bytes < LogBytes
}

func (w *LogWriter) write(b []byte) {
	for w.bytes += len(b); len(b) > 0; {
		n := min(len(b), frameBytes-len(w.frame))
		if w.frame, b = append(w.frame, b[:n]...), b[n:]; len(w.frame) == frameBytes {
			w.compress()
		}
	}
}

func (w *LogWriter) compress() {
	if len(w.frame) > 0 {
		w.data, w.frame = w.encoder.EncodeAll(w.frame, w.data), w.frame[:0]
	}
}

// Finish returns the object. It sets the size in its header.
func (w *LogWriter) Finish(h Header) ([]byte, error) {
	w.compress()
	data := w.data
	w.data, w.last, h.Bytes = nil, len(data), uint32(w.bytes)
	head, err := binary.Append(binary.LittleEndian.AppendUint16([]byte(logMagic), version), binary.LittleEndian, h)
	copy(data, binary.LittleEndian.AppendUint32(head, checksum(head)))
	return binary.LittleEndian.AppendUint32(data, checksum(data[headerBytes:])), err
}

// Log is a log object whose checksums match.
type Log struct {
	Header
	compressed []byte
}

// checked returns a part without the crc at its end.
func checked(part []byte) ([]byte, bool) {
	end := len(part) - crcBytes
	if end < 0 || binary.LittleEndian.Uint32(part[end:]) != checksum(part[:end]) {
		return nil, false
	}
	return part[:end], true
}

func (t Timeline) decodeHeader(data []byte, key queend.LSN) (h Header, err error) {
	if len(data) < headerBytes || string(data[:len(logMagic)]) != logMagic {
		return h, fmt.Errorf("%w: this is no log object", ErrDamaged)
	}
	fields, ok := checked(data[:headerBytes])
	if !ok {
		return h, fmt.Errorf("%w: the checksum of the header does not match", ErrDamaged)
	}
	if v := binary.LittleEndian.Uint16(fields[len(logMagic):]); v != version {
		return h, laterVersion(int(v))
	}
	if _, err := binary.Decode(fields[len(logMagic)+2:], binary.LittleEndian, &h); err != nil {
		return h, err
	}
	if h.Timeline != t.ID || h.First != max(key, h.Since) || h.Last < h.First {
		return h, fmt.Errorf("%w: it has the records %d to %d of timeline %s", ErrDamaged, h.First, h.Last, h.Timeline)
	}
	return h, nil
}

func laterVersion(v int) error {
	return fmt.Errorf("%w: the object has version %d, this program knows %d", datadir.ErrFormat, v, version)
}

func (t Timeline) decodeLog(data []byte, key queend.LSN) (l Log, err error) {
	if l.Header, err = t.decodeHeader(data, key); err != nil {
		return l, err
	}
	var ok bool
	if l.compressed, ok = checked(data[headerBytes:]); !ok {
		return l, fmt.Errorf("%w: the checksum of the records does not match", ErrDamaged)
	}
	return l, nil
}

// Records returns the records from First to Last. They share one array.
func (l *Log) Records() (records [][]byte, err error) {
	if l.Format > datadir.FormatVersion {
		return nil, fmt.Errorf("%w: record %d has format %d, this program knows up to %d", datadir.ErrFormat, l.First, l.Format, datadir.FormatVersion)
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxLogBytes), zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	rest, err := decoder.DecodeAll(l.compressed, make([]byte, 0, min(l.Bytes, maxLogBytes)))
	for err == nil && len(rest) > 0 {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			break
		}
		records, rest = append(records, rest[n:][:size]), rest[n:][size:]
	}
	if err != nil || len(rest) > 0 || len(records) == 0 || queend.LSN(len(records)-1) != l.Last-l.First {
		return nil, fmt.Errorf("%w: the records %d to %d cannot be decoded", ErrDamaged, l.First, l.Last)
	}
	return records, nil
}

func logName(key queend.LSN) string { return logFolder + padded(uint64(key)) }

// CreateLog stores a log object, or fails with objstore.ErrExists.
func (t Timeline) CreateLog(ctx context.Context, key queend.LSN, data []byte) error {
	return t.Store.Create(ctx, t.key(logName(key)), data)
}

// ReadLog reads a log object.
func (t Timeline) ReadLog(ctx context.Context, key queend.LSN) (l Log, err error) {
	err = t.read(ctx, logName(key), maxLogBytes, func(data []byte) (err error) {
		l, err = t.decodeLog(data, key)
		return err
	})
	return l, err
}

// ReadHeader reads only the header of a log object.
func (t Timeline) ReadHeader(ctx context.Context, key queend.LSN) (h Header, err error) {
	err = t.read(ctx, logName(key), int64(headerBytes), func(data []byte) (err error) {
		h, err = t.decodeHeader(data, key)
		return err
	})
	return h, err
}

// LogEntry is a log object in a listing.
type LogEntry struct {
	Key  queend.LSN
	Size int64

	Archived bool
}

// Logs passes the log objects from a key on to visit, until it returns false.
func (t Timeline) Logs(ctx context.Context, from queend.LSN, visit func(LogEntry) bool) error {
	return t.list(ctx, logFolder, uint64(from), func(n uint64, e objstore.Entry) bool {
		return visit(LogEntry{queend.LSN(n), e.Size, e.Archived})
	})
}

// HasLogAfter reports whether there is a log object with a later key, at the cost of one request.
func (t Timeline) HasLogAfter(ctx context.Context, key queend.LSN) (found bool, err error) {
	err = t.Logs(ctx, key+1, func(LogEntry) bool {
		found = true
		return false
	})
	return found, err
}

// DeleteLog deletes a log object.
func (t Timeline) DeleteLog(ctx context.Context, key queend.LSN) error {
	return t.Store.Delete(ctx, t.key(logName(key)))
}
