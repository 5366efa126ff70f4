package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
)

// lingerLimit is how long the receiver waits for the sender to read the verdict and hang up.
const lingerLimit = 5 * time.Second

// Receiver follows one transfer. Its methods are called on the goroutine of Receive, and may
// keep their arguments. The text of their errors is sent to the sender.
type Receiver interface {
	// Begin may refuse the transfer. The directory has not been touched yet.
	Begin(header []byte) error
	// Expect may refuse a file of a size, before any of it is written.
	Expect(size int64) error
	// Progress gives the total of file bytes so far, including those that did not have to be sent.
	Progress(bytes int64)
	// Finish is called when the directory holds exactly the files of this transfer, verified and
	// synced. Receive does not touch the directory again, so Finish may rename it.
	Finish(trailer []byte) error
}

// Receive stores the files of one transfer in dir, which it creates if need be, and closes conn.
// Closing conn from another goroutine cancels it. If it fails, the complete files stay in dir
// for the next transfer. It can still fail after h.Finish has succeeded, if the verdict cannot
// be sent.
func Receive(conn net.Conn, dir string, h Receiver) error {
	r := &receiver{wire: &wire{conn: conn, writeLimit: silenceLimit}, handler: h}
	ctx, stop := context.WithCancel(context.Background())
	var keepAlives sync.WaitGroup
	keepAlives.Go(func() { r.wire.keepAlive(ctx) })
	defer keepAlives.Wait()
	defer r.wire.close()

	err := r.run(dir)
	stop()
	if sendErr := r.sendVerdict(err); err == nil && sendErr != nil {
		return fmt.Errorf("tell the sender that the transfer is complete: %w", sendErr)
	}
	return err
}

type receiver struct {
	wire    *wire
	handler Receiver
	total   int64
}

func (r *receiver) run(dir string) error {
	header, err := r.readBegin()
	if err != nil {
		return err
	}
	if err := r.handler.Begin(header); err != nil {
		return err
	}
	stage, err := openStage(dir)
	if err != nil {
		return err
	}
	trailer, err := r.fill(stage)
	if err := errors.Join(err, stage.root.Close()); err != nil {
		return err
	}
	return r.handler.Finish(trailer)
}

func (r *receiver) readBegin() (header []byte, err error) {
	payload, err := r.wire.expect(frameBegin)
	if err != nil {
		return nil, err
	}
	if len(payload) < beginFixedBytes || string(payload[:len(transferMagic)]) != transferMagic {
		return nil, fmt.Errorf("%w: wrong magic number", errProtocol)
	}
	if v := binary.LittleEndian.Uint16(payload[len(transferMagic):]); v != version {
		return nil, fmt.Errorf("the sender speaks version %d of the snapshot transfer protocol and the receiver version %d: run compatible releases of queend", v, version)
	}
	return bytes.Clone(payload[beginFixedBytes:]), nil
}

// fill offers the files that the stage has, receives the others, and seals the stage.
func (r *receiver) fill(stage *stage) (trailer []byte, err error) {
	err = stage.survey(func(name string, c content) error { return r.wire.write(frameHave, encodeFile(name, c)) })
	if err != nil {
		return nil, err
	}
	if err := r.wire.write(frameReady, nil); err != nil {
		return nil, err
	}
	for {
		typ, payload, err := r.wire.read()
		if err != nil {
			return nil, err
		}
		switch typ {
		case frameFinish:
			return bytes.Clone(payload), stage.seal()
		case frameKeep, frameFile:
			if err := r.addFile(stage, typ, payload); err != nil {
				return nil, err
			}
		default:
			return nil, unexpected(typ)
		}
	}
}

func (r *receiver) addFile(stage *stage, typ transferFrameType, payload []byte) error {
	name, c, err := parseFile(payload)
	if err != nil {
		return err
	}
	if typ == frameFile {
		if err = r.handler.Expect(c.size); err == nil {
			err = stage.store(name, func(w io.Writer) error { return r.copyData(w, c.size) })
		}
	} else if err = stage.keep(name, c); err == nil {
		r.advance(c.size)
	}
	if err != nil {
		return fmt.Errorf("receive %s: %w", name, err)
	}
	return nil
}

// copyData writes the data of one file to w, and verifies it.
func (r *receiver) copyData(w io.Writer, size int64) error {
	digest := xxhash.New()
	w = io.MultiWriter(w, digest)
	for left := size; left > 0; {
		chunk, err := r.wire.expect(frameData)
		if err != nil {
			return err
		}
		if left -= int64(len(chunk)); left < 0 {
			return fmt.Errorf("%w: more data than the announced %d bytes", errProtocol, size)
		}
		if _, err := w.Write(chunk); err != nil {
			return err
		}
		r.advance(int64(len(chunk)))
	}
	sum, err := r.wire.expect(frameChecksum)
	if err != nil {
		return err
	}
	if !bytes.Equal(sum, binary.LittleEndian.AppendUint64(nil, digest.Sum64())) {
		return errors.New("the checksum does not match: the file was damaged on its way")
	}
	return nil
}

func (r *receiver) advance(n int64) {
	r.total += n
	r.handler.Progress(r.total)
}

// sendVerdict tells the sender the outcome and waits for it to hang up. Closing with unread
// input would reset the connection, and the sender could miss the verdict.
func (r *receiver) sendVerdict(outcome error) error {
	typ, reason := frameAccepted, ""
	if outcome != nil {
		typ, reason = frameFailed, outcome.Error()
	}
	defer time.AfterFunc(lingerLimit, r.wire.close).Stop()
	if err := r.wire.write(typ, []byte(reason[:min(len(reason), maxReason)])); err != nil {
		return err
	}
	if r.wire.conn.SetReadDeadline(time.Time{}) == nil {
		_, _ = io.Copy(io.Discard, r.wire.conn) //nolint:errcheck // any end of the connection will do
	}
	return nil
}
