package data

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// maxRatio is the most that a byte of zstd can inflate to: a block has at least 4 bytes, and gives at most
// 128 KiB (RFC 8878, section 3.1.1.2).
const maxRatio = 128 << 10 / 4

// maxSize is above every limit of a body. Sizes are clamped to it, so that their sums cannot overflow.
const maxSize = math.MaxInt / 2

var errOtherSize = errors.New("the zstd frame does not inflate to the size that is declared")

// inflaters start no goroutine, and so need not be closed. They use their output as the window.
var inflaters = sync.Pool{New: func() any {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic("api: options of the zstd decoder: " + err.Error())
	}
	return d
}}

// inflate decompresses whatever the flags say is compressed.
func (d *decoder) inflate(memory binaryMemory) error {
	switch {
	case d.flags&flagZstd != 0:
		return d.inflateBody(memory)
	case d.flags&flagFramed != 0:
		return d.inflateGroups(memory)
	}
	return nil
}

func (d *decoder) inflateBody(memory binaryMemory) error {
	in := reader{rest: d.groups}
	declared := in.u32()
	if in.short {
		return errShort
	}
	size, err := possibleSize(declared, in.rest)
	if err != nil {
		return err
	}
	if err := memory.HoldBytes(size); err != nil {
		return err
	}
	d.inflated = make([]byte, size)
	d.groups = d.inflated
	return inflateInto(d.inflated, in.rest)
}

func (d *decoder) inflateGroups(memory binaryMemory) error {
	total := 0
	err := d.eachGroup(func(g group, _ *reader) error {
		total = min(total+g.size, maxSize)
		return nil
	})
	if err != nil {
		return err
	}
	if err := memory.HoldBytes(total); err != nil {
		return err
	}
	d.inflated = make([]byte, total)
	free := d.inflated
	return d.eachGroup(func(g group, _ *reader) error {
		frames := free[:g.size:g.size]
		free = free[g.size:]
		return inflateInto(frames, g.compressed)
	})
}

// declaredSize returns the size of the content of a zstd frame, as its header has it.
func declaredSize(frame []byte) (int, error) {
	var header zstd.Header
	if err := header.Decode(frame); err != nil {
		return 0, fmt.Errorf("not valid zstd: %w", err)
	}
	if !header.HasFCS {
		return 0, errors.New("the zstd frame does not declare its size")
	}
	return possibleSize(header.FrameContentSize, frame)
}

// possibleSize refuses a size that a frame is too short for.
func possibleSize(declared uint64, frame []byte) (int, error) {
	if declared > uint64(len(frame))*maxRatio {
		return 0, errOtherSize
	}
	return int(min(declared, maxSize)), nil
}

// inflateInto fills all of dst, whose capacity must be its length. It stops at the first block that does not fit.
func inflateInto(dst, frame []byte) error {
	inflater := inflaters.Get().(*zstd.Decoder) // the pool holds nothing else
	defer inflaters.Put(inflater)
	content, err := inflater.DecodeAll(frame, dst[:0])
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded), err == nil && len(content) != len(dst):
		return errOtherSize
	case err != nil:
		return fmt.Errorf("not valid zstd: %w", err)
	}
	copy(dst, content) // it does nothing unless the library has used a buffer of its own
	return nil
}
