package broker

import (
	"slices"

	"queend"
	"queend/dedup"
	"queend/segment"
)

// tail holds the messages of a partition that are in no segment yet.
type tail struct {
	from     queend.Offset // of messages[0]
	messages []tailMessage
	top      uint64 // highest place (segment.Place) of an id since it was begun: none above it is in here
}

// tailMessage is a message that is in no segment yet. raw is its encoding
// inside the log record that brought it; nobody changes it.
type tailMessage struct {
	raw  []byte
	time int64
}

// tailFrom is the offset from which on messages are in memory.
func (p *partition) tailFrom() queend.Offset {
	if p.tail == nil {
		return p.end
	}
	return p.tail.from
}

// inMemory returns the messages from tailFrom on. The slice must not be
// changed.
func (p *partition) inMemory() []tailMessage {
	if p.tail == nil {
		return nil
	}
	return p.tail.messages
}

// bytesOf is the size of the encodings of messages.
func bytesOf(messages []tailMessage) (n int64) {
	for i := range messages {
		n += int64(len(messages[i].raw))
	}
	return n
}

// extendTail appends encoded messages to a partition and makes their ids known.
func (s *state) extendTail(p *partition, raws [][]byte, stamp int64) {
	if p.tail == nil {
		p.tail = &tail{from: p.end}
	}
	t := p.tail
	had := len(t.messages)
	if had+len(raws) > cap(t.messages) {
		t.messages = slices.Grow(t.messages, max(had, len(raws))) // append would copy a long tail four times over
	}
	var hashes [32]uint64
	var text [36]byte
	for part := range slices.Chunk(raws, len(hashes)) {
		for i, raw := range part {
			t.messages = append(t.messages, tailMessage{raw: raw, time: stamp})
			txn := txnOf(raw, text[:0])
			hashes[i] = dedup.Hash(p.id, segment.Hash(txn))
			if place, ok := segment.Place(txn); ok {
				t.top = max(t.top, place)
			}
		}
		s.fresh.Add(p.end, hashes[:len(part)]...)
		p.end += queend.Offset(len(part))
	}
	s.tailBytes.Add(bytesOf(t.messages[had:]))
}
