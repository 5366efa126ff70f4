package broker

import (
	"iter"
	"slices"
	"sort"

	"queend"
	"queend/segment"
)

// tail holds the messages of a partition that are in no segment yet. A copy may be read
// without the lock: a tail only grows, or is replaced.
type tail struct {
	from, end queend.Offset // of the first message, and behind the last
	pieces    []piece
	bytes     int64 // of the encodings of all messages

	// maxKey bounds the places (segment.Place) of the ids in here and, unless maxKeySince is 0,
	// of those in runs that are stamped at or after it. See maxSortKey.
	maxKey      uint64
	maxKeySince int64

	// The ids of the messages in [indexFrom, indexEnd) are not indexed yet, see indexStep.
	indexFrom, indexEnd queend.Offset
}

// piece is some messages of one push, one or more. raw is their encodings, one after
// the other, inside the log record that brought them; nobody changes it.
type piece struct {
	first queend.Offset
	time  int64
	raw   []byte
}

// pieceMessages bounds a piece, and so what is skipped to get at one message. An
// entry for each message would be a sixth of what a push allocates, and most of the
// pointers that the collector follows.
const pieceMessages = 16

// currentTail returns the tail as it is now; an empty one is at the end of the partition.
func (p *partition) currentTail() tail {
	if p.tail == nil {
		return tail{from: p.end, end: p.end}
	}
	return *p.tail
}

// tailFrom is the offset from which on messages are in memory.
func (p *partition) tailFrom() queend.Offset {
	if p.tail == nil {
		return p.end
	}
	return p.tail.from
}

// holds reports whether the message at off is in the tail.
func (t tail) holds(off queend.Offset) bool { return off >= t.from && off < t.end }

// pieceOf is the place of the piece with the message at off, which the tail must hold.
func (t tail) pieceOf(off queend.Offset) int {
	if last := len(t.pieces) - 1; t.pieces[last].first <= off {
		return last // as for all consumers that keep up
	}
	return sort.Search(len(t.pieces), func(i int) bool { return t.pieces[i].first > off }) - 1
}

// from is what is left of a piece without the messages before off.
func (s piece) from(off queend.Offset) piece {
	d := decoder{buf: s.raw}
	for ; s.first < off; s.first++ {
		skipMessage(&d)
	}
	s.raw = d.buf
	return s
}

// timeAt is the stamp of the message at off, which the tail must hold.
func (t tail) timeAt(off queend.Offset) int64 { return t.pieces[t.pieceOf(off)].time }

// message decodes the message at off, which the tail must hold.
func (t tail) message(off queend.Offset) segment.Message {
	s := t.pieces[t.pieceOf(off)].from(off)
	m := segment.Message{Offset: off, Time: s.time}
	readMessage(&decoder{buf: s.raw}, &m)
	return m
}

// messages decodes the messages from off on; none if the tail does not hold that one.
func (t tail) messages(off queend.Offset) iter.Seq[segment.Message] {
	return func(yield func(segment.Message) bool) {
		if !t.holds(off) {
			return
		}
		pieces := t.pieces[t.pieceOf(off):]
		for i, s := range pieces {
			if i%prefetchPieces == 1 { // many readers want the first alone
				prefetch(pieces[i:min(i+prefetchPieces, len(pieces))])
			}
			s = s.from(off)
			d := decoder{buf: s.raw}
			for at := s.first; len(d.buf) > 0; at++ {
				m := segment.Message{Offset: at, Time: s.time}
				if readMessage(&d, &m); !yield(m) {
					return
				}
			}
		}
	}
}

// How far a reader of messages looks ahead. Within a long piece the processor does that.
const (
	prefetchPieces = 8
	prefetchBytes  = 512 // of each
	cacheLine      = 64
)

// prefetch reads the beginnings of pieces. Those of a partition lie far apart, and
// this way the processor waits for all at once and not for one after the other. The sum
// is returned only so that the compiler keeps the reads.
//
//go:noinline
func prefetch(pieces []piece) (sum byte) {
	for _, s := range pieces {
		for at := 0; at < min(len(s.raw), prefetchBytes); at += cacheLine {
			sum += s.raw[at]
		}
	}
	return sum
}

// firstAt is the first offset stamped at or after a time, the end when there is none.
func (t tail) firstAt(time int64) queend.Offset {
	i := sort.Search(len(t.pieces), func(i int) bool { return t.pieces[i].time >= time })
	if i == len(t.pieces) {
		return t.end
	}
	return t.pieces[i].first
}

// rest is the tail without the messages before off.
func (t tail) rest(off queend.Offset) tail {
	off = min(max(off, t.from), t.end)
	rest := tail{from: off, end: t.end, maxKey: t.maxKey, indexFrom: t.indexFrom, indexEnd: t.indexEnd}
	if t.holds(off) {
		rest.pieces = slices.Clone(t.pieces[t.pieceOf(off):]) // the old array would hold what left
		rest.pieces[0] = rest.pieces[0].from(off)
	}
	for _, s := range rest.pieces {
		rest.bytes += int64(len(s.raw))
	}
	return rest
}

// append adds n encoded messages as one piece.
func (t *tail) append(raw []byte, n int, timestamp int64) {
	if had := len(t.pieces); had == cap(t.pieces) {
		t.pieces = slices.Grow(t.pieces, max(had, 1)) // append would copy a long tail four times over
	}
	t.pieces = append(t.pieces, piece{first: t.end, time: timestamp, raw: raw})
	t.end += queend.Offset(n)
	t.bytes += int64(len(raw))
}

// extendTail appends messages that are known to decode to a partition, and with index
// makes their ids known.
func (s *state) extendTail(p *partition, raw []byte, count int, timestamp int64, index bool) {
	if p.tail == nil {
		p.tail = &tail{from: p.end, end: p.end}
	}
	if count > indexStep {
		p.tail.pieces = slices.Grow(p.tail.pieces, count/pieceMessages+1)
	}
	d := decoder{buf: raw}
	for len(d.buf) > 0 {
		before, n := d.buf, 0
		for ; n < pieceMessages && len(d.buf) > 0; n++ {
			if message := skipMessage(&d); index {
				s.indexID(p, p.end+queend.Offset(n), message)
			}
		}
		p.tail.append(d.since(before), n, timestamp)
		p.end += queend.Offset(n)
	}
	s.tailBytes.Add(int64(len(raw)))
}

// shortenTail lets go of the messages before an offset. One beyond the end
// leaves a tail that does not reach it, for boot to see.
func (s *state) shortenTail(p *partition, to queend.Offset) {
	old := p.currentTail()
	p.tail = nil
	if to > p.end || max(to, old.from) < old.end {
		rest := old.rest(to)
		p.tail = &rest
	}
	s.tailBytes.Add(p.currentTail().bytes - old.bytes)
}
