package state

import (
	"iter"
	"slices"
	"sort"

	"queend"
	"queend/internal/codec"
	"queend/segment"
)

// Tail holds the messages of a partition that are in no segment yet. A copy may be read
// without the lock: a tail only grows, or is replaced.
type Tail struct {
	From, End queend.Offset // of the first message, and behind the last
	pieces    []piece
	Bytes     int64 // of the encodings of all messages

	// MaxKey bounds the places (segment.Place) of the ids in here and, unless maxKeySince is 0,
	// of those in runs that are stamped at or after it. See MaxSortKey.
	MaxKey      uint64
	maxKeySince int64

	// The ids of the messages in [indexFrom, indexEnd) are not indexed yet, see IndexStep.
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

// CurrentTail returns the tail as it is now; an empty one is at the end of the partition.
func (p *Partition) CurrentTail() Tail {
	if p.Tail == nil {
		return Tail{From: p.End, End: p.End}
	}
	return *p.Tail
}

// TailFrom is the offset from which on messages are in memory.
func (p *Partition) TailFrom() queend.Offset {
	if p.Tail == nil {
		return p.End
	}
	return p.Tail.From
}

// holds reports whether the message at off is in the tail.
func (t Tail) holds(off queend.Offset) bool { return off >= t.From && off < t.End }

// pieceOf is the place of the piece with the message at off, which the tail must hold.
func (t Tail) pieceOf(off queend.Offset) int {
	if last := len(t.pieces) - 1; t.pieces[last].first <= off {
		return last // as for all consumers that keep up
	}
	return sort.Search(len(t.pieces), func(i int) bool { return t.pieces[i].first > off }) - 1
}

// from is what is left of a piece without the messages before off.
func (s piece) from(off queend.Offset) piece {
	d := codec.Decoder{Buf: s.raw}
	for ; s.first < off; s.first++ {
		codec.SkipMessage(&d)
	}
	s.raw = d.Buf
	return s
}

// TimeAt is the stamp of the message at off, which the tail must hold.
func (t Tail) TimeAt(off queend.Offset) int64 { return t.pieces[t.pieceOf(off)].time }

// Message decodes the message at off, which the tail must hold.
func (t Tail) Message(off queend.Offset) segment.Message {
	s := t.pieces[t.pieceOf(off)].from(off)
	m := segment.Message{Offset: off, Time: s.time}
	codec.ReadMessage(&codec.Decoder{Buf: s.raw}, &m)
	return m
}

// Messages decodes the messages from off on; none if the tail does not hold that one.
func (t Tail) Messages(off queend.Offset) iter.Seq[segment.Message] {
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
			d := codec.Decoder{Buf: s.raw}
			for at := s.first; len(d.Buf) > 0; at++ {
				m := segment.Message{Offset: at, Time: s.time}
				if codec.ReadMessage(&d, &m); !yield(m) {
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

// FirstAt is the first offset stamped at or after a time, the end when there is none.
func (t Tail) FirstAt(time int64) queend.Offset {
	i := sort.Search(len(t.pieces), func(i int) bool { return t.pieces[i].time >= time })
	if i == len(t.pieces) {
		return t.End
	}
	return t.pieces[i].first
}

// rest is the tail without the messages before off.
func (t Tail) rest(off queend.Offset) Tail {
	off = min(max(off, t.From), t.End)
	rest := Tail{From: off, End: t.End, MaxKey: t.MaxKey, indexFrom: t.indexFrom, indexEnd: t.indexEnd}
	if t.holds(off) {
		rest.pieces = slices.Clone(t.pieces[t.pieceOf(off):]) // the old array would hold what left
		rest.pieces[0] = rest.pieces[0].from(off)
	}
	for _, s := range rest.pieces {
		rest.Bytes += int64(len(s.raw))
	}
	return rest
}

// append adds n encoded messages as one piece.
func (t *Tail) append(raw []byte, n int, timestamp int64) {
	if had := len(t.pieces); had == cap(t.pieces) {
		t.pieces = slices.Grow(t.pieces, max(had, 1)) // append would copy a long tail four times over
	}
	t.pieces = append(t.pieces, piece{first: t.End, time: timestamp, raw: raw})
	t.End += queend.Offset(n)
	t.Bytes += int64(len(raw))
}

// extendTail appends messages that are known to decode to a partition, and with index
// makes their ids known.
func (s *State) extendTail(p *Partition, raw []byte, count int, timestamp int64, index bool) {
	if p.Tail == nil {
		p.Tail = &Tail{From: p.End, End: p.End}
	}
	if count > IndexStep {
		p.Tail.pieces = slices.Grow(p.Tail.pieces, count/pieceMessages+1)
	}
	d := codec.Decoder{Buf: raw}
	for len(d.Buf) > 0 {
		before, n := d.Buf, 0
		for ; n < pieceMessages && len(d.Buf) > 0; n++ {
			if message := codec.SkipMessage(&d); index {
				s.indexID(p, p.End+queend.Offset(n), message)
			}
		}
		p.Tail.append(d.Since(before), n, timestamp)
		p.End += queend.Offset(n)
	}
	s.TailBytes.Add(int64(len(raw)))
}

// shortenTail lets go of the messages before an offset. One beyond the end
// leaves a tail that does not reach it, for boot to see.
func (s *State) shortenTail(p *Partition, to queend.Offset) {
	old := p.CurrentTail()
	p.Tail = nil
	if to > p.End || max(to, old.From) < old.End {
		rest := old.rest(to)
		p.Tail = &rest
	}
	s.TailBytes.Add(p.CurrentTail().Bytes - old.Bytes)
}
