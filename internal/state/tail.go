package state

import (
	"iter"
	"slices"
	"sort"

	"queend"
	"queend/internal/disk/codec"
	"queend/segment"
)

// Tail holds the messages of a partition that are in no segment file yet. A copy may be read
// without the lock, because a tail is only appended to or replaced.
type Tail struct {
	From, End queend.Offset // it holds [From, End)
	pieces    []piece
	Bytes     int64 // encoded size of its messages

	// MaxKey is the highest sort key of its ids. If maxKeySince is not 0, it also covers the runs
	// since that time. See Partition.MaxSortKey.
	MaxKey      uint64
	maxKeySince int64

	// The ids of the messages in [indexFrom, indexEnd) are not indexed yet, see IndexStep.
	indexFrom, indexEnd queend.Offset
}

// piece holds consecutive messages of one push. raw points into their log record, which never
// changes.
type piece struct {
	first queend.Offset
	time  int64
	raw   []byte
	end   int64 // the size of the tail up to and including this piece
}

// pieceMessages is the most messages in a piece, and so bounds how many are skipped to reach one.
// A piece for each message would be a sixth of what a push allocates, and most of the pointers
// that the garbage collector follows.
const pieceMessages = 16

// newTail returns an empty tail with room for two pieces in the same allocation. With very many partitions, most
// tails get no more.
func newTail(at queend.Offset) *Tail {
	both := new(struct {
		Tail
		room [2]piece
	})
	both.Tail = Tail{From: at, End: at, pieces: both.room[:0]}
	return &both.Tail
}

// CurrentTail returns a copy of the tail. An empty tail begins at the end of the partition.
func (p *Partition) CurrentTail() Tail {
	if p.Tail == nil {
		return Tail{From: p.End, End: p.End}
	}
	return *p.Tail
}

// TailFrom returns the first offset that is in memory.
func (p *Partition) TailFrom() queend.Offset {
	if p.Tail == nil {
		return p.End
	}
	return p.Tail.From
}

// holds reports whether the message at off is in the tail.
func (t Tail) holds(off queend.Offset) bool { return off >= t.From && off < t.End }

// pieceOf returns the index of the piece with the message at off, which the tail must hold.
func (t Tail) pieceOf(off queend.Offset) int {
	if last := len(t.pieces) - 1; t.pieces[last].first <= off {
		return last // the usual case for consumers that keep up
	}
	if off == t.From {
		return 0 // retention asks for it with each push
	}
	return sort.Search(len(t.pieces), func(i int) bool { return t.pieces[i].first > off }) - 1
}

// from returns the piece without the messages before off.
func (s piece) from(off queend.Offset) piece {
	d := codec.Decoder{Buf: s.raw}
	for ; s.first < off; s.first++ {
		codec.SkipMessage(&d)
	}
	s.raw = d.Buf
	return s
}

// TimeAt returns the timestamp of the message at off, which the tail must hold.
func (t Tail) TimeAt(off queend.Offset) int64 { return t.pieces[t.pieceOf(off)].time }

// Message decodes the message at off, which the tail must hold.
func (t Tail) Message(off queend.Offset) segment.Message {
	s := t.pieces[t.pieceOf(off)].from(off)
	m := segment.Message{Offset: off, Time: s.time}
	codec.ReadMessage(&codec.Decoder{Buf: s.raw}, &m)
	return m
}

// Messages yields the messages from off on, or none if the tail does not hold that offset.
func (t Tail) Messages(off queend.Offset) iter.Seq[segment.Message] {
	return func(yield func(segment.Message) bool) {
		if !t.holds(off) {
			return
		}
		pieces := t.pieces[t.pieceOf(off):]
		for i, s := range pieces {
			if i%prefetchPieces == 1 { // many readers stop after the first piece
				prefetch(pieces[i:min(i+prefetchPieces, len(pieces))])
			}
			s = s.from(off)
			d := codec.Decoder{Buf: s.raw}
			for at := s.first; len(d.Buf) > 0; at++ {
				m := segment.Message{Offset: at, Time: s.time}
				codec.ReadMessage(&d, &m)
				if !yield(m) {
					return
				}
			}
		}
	}
}

// How far Messages reads ahead. Within a long piece, the processor's own prefetch is enough.
const (
	prefetchPieces = 8
	prefetchBytes  = 512 // of each piece
	cacheLine      = 64
)

// prefetch touches the beginnings of pieces. They lie far apart in memory, and this lets their
// cache misses overlap. The sum only keeps the compiler from removing the reads.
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

// FirstAt returns the first offset whose timestamp is at or after a time, or End.
func (t Tail) FirstAt(time int64) queend.Offset {
	i := sort.Search(len(t.pieces), func(i int) bool { return t.pieces[i].time >= time })
	if i == len(t.pieces) {
		return t.End
	}
	return t.pieces[i].first
}

// BytesFrom returns the encoded size of the messages from an offset on.
func (t Tail) BytesFrom(off queend.Offset) int64 {
	if off = max(off, t.From); !t.holds(off) {
		return 0
	}
	s := t.pieces[t.pieceOf(off)].from(off)
	return t.Bytes - s.end + int64(len(s.raw))
}

// rest returns the tail without the messages before off.
func (t Tail) rest(off queend.Offset) Tail {
	off = min(max(off, t.From), t.End)
	rest := Tail{From: off, End: t.End, MaxKey: t.MaxKey, indexFrom: t.indexFrom, indexEnd: t.indexEnd}
	if t.holds(off) {
		rest.pieces = slices.Clone(t.pieces[t.pieceOf(off):]) // the old array would keep the dropped records alive
		rest.pieces[0] = rest.pieces[0].from(off)
	}
	for i := range rest.pieces {
		rest.Bytes += int64(len(rest.pieces[i].raw))
		rest.pieces[i].end = rest.Bytes
	}
	return rest
}

// append adds n encoded messages as one piece.
func (t *Tail) append(raw []byte, n int, timestamp int64) {
	if had := len(t.pieces); had == cap(t.pieces) {
		t.pieces = slices.Grow(t.pieces, max(had, 1)) // doubling copies less than append's growth
	}
	t.Bytes += int64(len(raw))
	t.pieces = append(t.pieces, piece{first: t.End, time: timestamp, raw: raw, end: t.Bytes})
	t.End += queend.Offset(n)
}

// extendTail appends well-formed messages to a partition, and indexes their ids if index is set.
func (s *State) extendTail(p *Partition, raw []byte, count int, timestamp int64, index bool) {
	if p.Tail == nil {
		p.Tail = newTail(p.End)
	}
	if count > IndexStep {
		p.Tail.pieces = slices.Grow(p.Tail.pieces, count/pieceMessages+1)
	}
	d := codec.Decoder{Buf: raw}
	for len(d.Buf) > 0 {
		before, n := d.Buf, 0
		for ; n < pieceMessages && len(d.Buf) > 0; n++ {
			message := codec.SkipMessage(&d)
			if index {
				s.indexID(p, p.End+queend.Offset(n), message)
			}
		}
		p.Tail.append(d.Since(before), n, timestamp)
		p.End += queend.Offset(n)
	}
	s.TailBytes.Add(int64(len(raw)))
}

// shortenTail drops the messages before an offset. If the offset is past the end, the remaining
// empty tail does not reach it, and recovery reports the gap.
func (s *State) shortenTail(p *Partition, to queend.Offset) {
	old := p.CurrentTail()
	p.Tail = nil
	if to > p.End || max(to, old.From) < old.End {
		p.Tail = new(old.rest(to))
	}
	s.TailBytes.Add(p.CurrentTail().Bytes - old.Bytes)
}
