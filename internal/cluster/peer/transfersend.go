package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/time/rate"
)

var (
	errAccepted = errors.New("the transfer has finished")
	errClosed   = errors.New("the transfer was cancelled")
	errStalled  = errors.New("the receiver makes no progress")
)

// Sender is the sending end of one transfer. After any error the transfer is over, and all later
// calls return that error. Only Close may be called concurrently with other methods.
type Sender struct {
	wire    *wire
	limiter Limiter
	chunk   []byte
	have    map[string]content // the receiver's files; complete once NewSender has returned
	total   int64              // bytes of the files so far

	watchdog *time.Timer // runs while the Sender waits for the receiver, and ends the transfer

	ctx        context.Context // ends with the transfer; its cause is the outcome
	end        context.CancelCauseFunc
	goroutines sync.WaitGroup
}

// Limiter is what a Sender needs of a rate.Limiter.
type Limiter interface {
	Burst() int
	WaitN(ctx context.Context, n int) error
}

// NewLimiter returns a limiter for NewSender. 0 means no limit.
func NewLimiter(bytesPerSecond int) *rate.Limiter {
	if bytesPerSecond == 0 {
		return rate.NewLimiter(rate.Inf, maxChunk)
	}
	return rate.NewLimiter(rate.Limit(bytesPerSecond), min(bytesPerSecond, maxChunk))
}

// NewSender sends header, which is at most 1 MiB long, and waits to hear which files the
// receiver has. limiter paces the file data, and may be shared with other Senders. The Sender owns
// conn. If NewSender fails, it closes conn; otherwise the caller has to call Close.
func NewSender(conn net.Conn, header []byte, limiter Limiter) (*Sender, error) {
	s := &Sender{wire: &wire{conn: conn}, limiter: limiter, chunk: make([]byte, limiter.Burst()), have: map[string]content{}}
	s.ctx, s.end = context.WithCancelCause(context.Background())
	s.watchdog = time.AfterFunc(stallLimit, func() { s.end(errStalled) })
	ready := make(chan struct{})
	s.goroutines.Go(func() { s.end(s.listen(ready)) })
	s.goroutines.Go(func() {
		<-s.ctx.Done()
		s.wire.close() // interrupts reads and writes
	})
	if err := s.begin(header, ready); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Sender) begin(header []byte, ready <-chan struct{}) error {
	if len(header) > maxOpaque {
		return fmt.Errorf("the header is %d bytes long, and the limit is %d", len(header), maxOpaque)
	}
	if err := s.write(frameBegin, append(binary.LittleEndian.AppendUint16([]byte(transferMagic), version), header...)); err != nil {
		return err
	}
	s.goroutines.Go(func() { s.wire.keepAlive(s.ctx) })
	s.watchdog.Reset(stallLimit)
	defer s.watchdog.Stop()
	select {
	case <-ready:
		return nil
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
}

// listen reads all that the receiver sends, and returns the outcome of the transfer.
func (s *Sender) listen(ready chan<- struct{}) error {
	for listing := true; ; {
		typ, payload, err := s.wire.read()
		switch {
		case err != nil:
			return err
		case typ == frameHave && listing && len(s.have) < maxFiles:
			name, c, err := parseFile(payload)
			if err != nil {
				return err
			}
			s.have[name] = c
			s.watchdog.Reset(stallLimit)
		case typ == frameReady && listing:
			listing = false
			close(ready)
		case typ == frameAccepted && !listing:
			return errAccepted
		case typ == frameFailed:
			return fmt.Errorf("the receiver ended the transfer: %s", Printable(string(payload)))
		default:
			return unexpected(typ)
		}
	}
}

// Add sends the next size bytes of r as the file name, which is slash-separated and relative.
// It skips the bytes if the receiver has a file of that name, size and hash. That needs r to be
// an io.Seeker, because r has to be read again if the hash differs.
func (s *Sender) Add(name string, size int64, r io.Reader) error {
	if err := s.add(name, size, r); err != nil {
		s.end(err)
	}
	return context.Cause(s.ctx)
}

func (s *Sender) add(name string, size int64, r io.Reader) error {
	if err := checkName(name); err != nil {
		return err
	}
	if size < 0 {
		return fmt.Errorf("file %s has a negative size", name)
	}
	s.total += size
	theirs, has := s.have[name]
	if seeker, ok := r.(io.Seeker); ok && has && theirs.size == size {
		hash, err := s.scan(name, size, r, func([]byte) error { return context.Cause(s.ctx) })
		if err != nil {
			return err
		}
		if hash == theirs.hash {
			return s.write(frameKeep, encodeFile(name, theirs))
		}
		if _, err := seeker.Seek(-size, io.SeekCurrent); err != nil {
			return fmt.Errorf("rewind %s: %w", name, err)
		}
	}

	if err := s.write(frameFile, encodeFile(name, content{size: size})); err != nil {
		return err
	}
	hash, err := s.scan(name, size, r, func(chunk []byte) error {
		if err := s.limiter.WaitN(s.ctx, len(chunk)); err != nil {
			return err
		}
		return s.write(frameData, chunk)
	})
	if err != nil {
		return err
	}
	return s.write(frameChecksum, binary.LittleEndian.AppendUint64(nil, hash))
}

// scan passes size bytes of r to visit in chunks, and returns their hash.
func (s *Sender) scan(name string, size int64, r io.Reader, visit func(chunk []byte) error) (uint64, error) {
	digest := xxhash.New()
	for left := size; left > 0; {
		chunk := s.chunk[:min(left, int64(len(s.chunk)))]
		if _, err := io.ReadFull(r, chunk); err != nil {
			return 0, fmt.Errorf("read the %d bytes of %s: %w", size, name, err)
		}
		_, _ = digest.Write(chunk) //nolint:errcheck // never fails
		if err := visit(chunk); err != nil {
			return 0, err
		}
		left -= int64(len(chunk))
	}
	return digest.Sum64(), nil
}

// Finish sends trailer, which is at most 1 MiB long, and waits for the verdict. It returns nil
// only if the receiver has synced all files and its Finish has succeeded.
func (s *Sender) Finish(trailer []byte) error {
	if len(trailer) > maxOpaque {
		s.end(fmt.Errorf("the trailer is %d bytes long, and the limit is %d", len(trailer), maxOpaque))
	}
	if err := context.Cause(s.ctx); err != nil {
		return err
	}
	_ = s.write(frameFinish, trailer) //nolint:errcheck // it returns the outcome, which is read below
	s.watchdog.Reset(stallLimit + time.Duration(s.total/slowestCheck)*time.Second)
	<-s.ctx.Done()
	if err := context.Cause(s.ctx); !errors.Is(err, errAccepted) {
		return err
	}
	return nil
}

// write sends a frame. If that fails, it returns the outcome of the transfer: the read fails on
// a broken connection too, but may first find the receiver's reason.
func (s *Sender) write(typ transferFrameType, payload []byte) error {
	s.watchdog.Reset(stallLimit)
	defer s.watchdog.Stop()
	if s.ctx.Err() != nil || s.wire.write(typ, payload) != nil {
		<-s.ctx.Done()
	}
	return context.Cause(s.ctx)
}

// Close ends the transfer if it is still running, closes the connection and waits for the
// Sender's goroutines. It may be called more than once.
func (s *Sender) Close() {
	s.end(errClosed)
	s.goroutines.Wait()
	s.watchdog.Stop()
}
