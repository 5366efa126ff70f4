package store

import (
	"unsafe"

	"queend"
	"queend/index"
	"queend/internal/membudget"
	"queend/internal/state"
	"queend/segment"
)

// A view decodes a step of messages, and drops it again if its request has no memory for it. Only a few steps run at
// once, which bounds what nobody is charged for yet. A message that is larger than a step needs its memory in advance.

const (
	stepBytes     = chunkBytes // no more, because a step that lacks a chunk of an object returns nothing
	stepsPerCore  = 4
	decoderCopies = 2 // of a block: as it is stored, and decompressed
	// describedBytes is about what a response says of a message besides its texts.
	describedBytes = 512
)

// Meter charges a request for the messages that it reads. The zero value charges nobody.
type Meter struct {
	Share   *membudget.Share
	Copies  int64 // that the request will make of each message, to decrypt it and to respond
	Partial bool  // a read that has a message ends instead of waiting for memory
}

// Cost returns the memory of messages and their copies.
func (m Meter) Cost(messages []segment.Message) int64 {
	var texts int64
	for i := range messages {
		texts += textBytes(&messages[i])
	}
	each := int64(unsafe.Sizeof(segment.Message{})) + m.Copies*describedBytes
	return (1+m.Copies)*texts + each*int64(len(messages))
}

func textBytes(m *segment.Message) int64 { return int64(len(m.Payload)) + otherBytes(m) }

// takeFromTail returns out with those of its messages from index n on that the request has memory for.
func (m Meter) takeFromTail(out []segment.Message, n int) ([]segment.Message, error) {
	if m.Share == nil || n == len(out) {
		return out, nil
	}
	if !m.Partial {
		return out, m.Share.Take(m.Cost(out[n:]))
	}
	if end := n + len(membudget.Afford(m.Share, out[n:], m.Cost)); end > 0 {
		return out[:end], nil
	}
	return out[:1], m.Share.Take(m.Cost(out[:1]))
}

func (v *View) read(id queend.FileID, in intent, fn func(*segment.Reader) error) error {
	if v.Sequential.servesView(id) {
		return v.Sequential.use(id, fn)
	}
	return v.store.read(id, in, fn)
}

// decode appends the messages of one step to out and charges for them, or returns the memory that it lacks. A step that
// may wait for the bucket must not keep local ones waiting, so it secures the memory of its chunks instead of a turn.
func (v *View) decode(out []segment.Message, r *index.Run, in intent, count int, maxBytes int64) (
	more []segment.Message, lacks int64, err error,
) {
	share, entry := v.Meter.Share, EntryOf(v.queue, v.part, r)
	if !state.IsObject(r.File) {
		v.store.decoding <- struct{}{}
		defer func() { <-v.store.decoding }()
	} else if !share.Secure(2 * chunkBytes) {
		return nil, 2 * chunkBytes, nil
	}
	in.job = v.job
	err = v.read(r.File, in, func(sr *segment.Reader) error {
		size, err := sr.PayloadSize(v.Bookmark, entry, v.from)
		if err != nil {
			return err
		}
		if needs := int64(size) * (1 + max(v.Meter.Copies, decoderCopies)); size > stepBytes && !share.Secure(needs) {
			lacks = needs + stepBytes // for the rest of the message
			return nil
		}
		more, err = sr.ReadOn(v.Bookmark, out, entry, v.from, count, int(max(maxBytes, 0)))
		return err
	})
	if err != nil || lacks > 0 {
		return nil, lacks, err
	}
	if cost := v.Meter.Cost(more[len(out):]); !share.Try(cost) {
		clear(more[len(out):])
		return nil, cost, nil
	}
	return more, 0, nil
}
