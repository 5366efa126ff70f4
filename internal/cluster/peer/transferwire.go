package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// The code in transfer*.go moves the files of a snapshot over one connection, in bounded memory and at
// a limited rate. The receiver keeps complete files when a transfer breaks, so the next one
// sends only what is missing or has changed. It verifies and syncs everything before it tells
// its caller (CL13).
//
// A transfer is this exchange of frames:
//
//	sender                           receiver
//	begin(header)               →    Receiver.Begin
//	                            ←    have(file) for each file it has, then ready
//	keep(file)                  →    for a file that the receiver has
//	file(file), data…, checksum →    for any other
//	finish(trailer)             →    Receiver.Finish
//	                            ←    accepted
//
// The receiver may send failed(text) at any time, which ends the transfer. Most steps can take
// minutes, so there is no overall deadline. Both sides send keep-alives instead, and give up on
// a silent peer. A receiver whose disk hangs still sends those, so the sender also limits each wait
// for the receiver.

// A frame, little endian:
//
//	0            4         5         5+length
//	| length u32 | type u8 | payload |
//
// The payload of begin is "QNTR", a version u16 and the header. That of have, keep and file:
//
//	0          8            16
//	| size u64 | xxhash u64 | name |
//
// In a file frame the hash is 0, and follows the data in a checksum frame, so that the sender
// reads a file only once.
const (
	transferMagic       = "QNTR"
	version             = 1
	beginFixedBytes     = 6
	transferHeaderBytes = 5
	fileFixedBytes      = 16
)

type transferFrameType uint8

// The numbers are on the wire: add at the end, never reuse.
const (
	frameStillThere transferFrameType = iota + 1
	frameBegin
	frameHave
	frameReady
	frameKeep
	frameFile
	frameData
	frameChecksum
	frameFinish
	frameAccepted
	frameFailed
)

const (
	maxOpaque = 1 << 20 // bytes of a header or a trailer
	maxChunk  = 256 << 10
	maxName   = 1024
	maxReason = 4 << 10
	maxFiles  = 1 << 20

	keepAliveInterval = 5 * time.Second
	silenceLimit      = 30 * time.Second

	// stallLimit is how long the sender waits for the receiver to send or take one frame. For the verdict
	// it also waits as long as it takes to read all files at slowestCheck bytes per second.
	stallLimit   = time.Minute
	slowestCheck = 1 << 20
)

// maxPayload has an element for each type of frame.
var maxPayload = map[transferFrameType]uint32{
	frameStillThere: 0,
	frameBegin:      beginFixedBytes + maxOpaque,
	frameHave:       fileFixedBytes + maxName,
	frameReady:      0,
	frameKeep:       fileFixedBytes + maxName,
	frameFile:       fileFixedBytes + maxName,
	frameData:       maxChunk,
	frameChecksum:   8,
	frameFinish:     maxOpaque,
	frameAccepted:   0,
	frameFailed:     maxReason,
}

var errProtocol = errors.New("the peer does not follow the snapshot transfer protocol")

func unexpected(typ transferFrameType) error {
	return fmt.Errorf("%w: unexpected frame of type %d", errProtocol, typ)
}

// wire reads and writes frames. One goroutine may read, and any number may write.
type wire struct {
	conn net.Conn
	in   []byte
	// writeLimit bounds each write, unless it is 0. The sender has its watchdog instead.
	writeLimit time.Duration

	writing sync.Mutex
	out     []byte
}

// read returns the next frame other than a keep-alive. The payload is valid until the next call.
func (w *wire) read() (transferFrameType, []byte, error) {
	for {
		header, err := w.readBytes(transferHeaderBytes)
		if err != nil {
			return 0, nil, err
		}
		length, typ := binary.LittleEndian.Uint32(header), transferFrameType(header[4])
		if limit, known := maxPayload[typ]; !known || length > limit {
			return 0, nil, fmt.Errorf("%w: frame of type %d with %d bytes", errProtocol, typ, length)
		}
		if typ != frameStillThere {
			payload, err := w.readBytes(int(length))
			return typ, payload, err
		}
	}
}

// readBytes is like io.ReadFull, but renews the deadline whenever bytes arrive.
func (w *wire) readBytes(length int) ([]byte, error) {
	w.in = slices.Grow(w.in[:0], length)[:length]
	for rest := w.in; len(rest) > 0; {
		if err := w.conn.SetReadDeadline(time.Now().Add(silenceLimit)); err != nil {
			return nil, err
		}
		n, err := w.conn.Read(rest)
		rest = rest[n:]
		switch {
		case err == nil || len(rest) == 0:
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, fmt.Errorf("the peer was silent for %v: %w", silenceLimit, err)
		case errors.Is(err, io.EOF):
			return nil, fmt.Errorf("the peer closed the connection: %w", io.ErrUnexpectedEOF)
		default:
			return nil, err
		}
	}
	return w.in, nil
}

// expect returns the payload of the next frame, which must be of the given type.
func (w *wire) expect(want transferFrameType) ([]byte, error) {
	typ, payload, err := w.read()
	if err == nil && typ != want {
		return nil, unexpected(typ)
	}
	return payload, err
}

func (w *wire) write(typ transferFrameType, payload []byte) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	return w.writeLocked(typ, payload)
}

func (w *wire) writeLocked(typ transferFrameType, payload []byte) error {
	if w.writeLimit > 0 {
		if err := w.conn.SetWriteDeadline(time.Now().Add(w.writeLimit)); err != nil {
			return err
		}
	}
	w.out = binary.LittleEndian.AppendUint32(w.out[:0], uint32(len(payload)))
	w.out = append(append(w.out, byte(typ)), payload...)
	_, err := w.conn.Write(w.out)
	return err
}

// keepAlive sends keep-alives until ctx ends or a write fails. The transfer's next read or
// write reports a broken connection.
func (w *wire) keepAlive(ctx context.Context) {
	ticker := time.NewTicker(keepAliveInterval)
	defer ticker.Stop()
	for err := error(nil); err == nil; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if w.writing.TryLock() { // Otherwise a frame is being written, which also shows life.
			err = w.writeLocked(frameStillThere, nil)
			w.writing.Unlock()
		}
	}
}

func (w *wire) close() {
	_ = w.conn.Close() //nolint:errcheck // the verdict alone says whether the files arrived
}

// content identifies the bytes of a file.
type content struct {
	size int64
	hash uint64
}

func encodeFile(name string, c content) []byte {
	b := binary.LittleEndian.AppendUint64(nil, uint64(c.size))
	return append(binary.LittleEndian.AppendUint64(b, c.hash), name...)
}

func parseFile(payload []byte) (name string, c content, err error) {
	if len(payload) < fileFixedBytes {
		return "", content{}, fmt.Errorf("%w: a file is described in %d bytes", errProtocol, len(payload))
	}
	name = string(payload[fileFixedBytes:])
	c = content{size: int64(binary.LittleEndian.Uint64(payload)), hash: binary.LittleEndian.Uint64(payload[8:])}
	if c.size < 0 {
		return "", content{}, fmt.Errorf("%w: file %q has a negative size", errProtocol, name)
	}
	return name, c, checkName(name)
}

// checkName accepts only a name that stays inside the directory and has no other spelling.
func checkName(name string) error {
	first, _, _ := strings.Cut(name, "/")
	switch {
	case len(name) > maxName:
		return fmt.Errorf("a file name is %d bytes long, and the limit is %d", len(name), maxName)
	case name == "." || !fs.ValidPath(name) || !filepath.IsLocal(name) || strings.Contains(name, `\`) || Printable(name) != name:
		return fmt.Errorf("file name %q is not a clean, relative, slash-separated path", name)
	case first == partialName:
		return fmt.Errorf("file name %q is reserved", name)
	}
	return nil
}
