package segment

import (
	"encoding/binary"
	"iter"
	"math"

	"queend"
)

// stripe locates one stripe in the file.
type stripe struct {
	first   queend.Offset
	n       int    // messages
	pos     uint64 // file position
	ids     extent
	payload uint64 // bytes of payload blocks with their crcs
}

// last returns the offset of the stripe's last message.
func (s stripe) last() queend.Offset { return s.first + queend.Offset(s.n) - 1 }

// payloadPos returns the file position of the payload blocks.
func (s stripe) payloadPos() uint64 { return s.pos + crcSize + s.ids.stored }

// end returns the byte after the stripe.
func (s stripe) end() uint64 { return s.payloadPos() + s.payload }

// head is a run's descriptor without its filters.
type head struct {
	entry             Entry
	firstTime         int64  // earliest, microseconds
	start             uint64 // file position of the run
	end               uint64 // byte after the run
	low               []byte
	shared            int // length of the prefix that the upper id bound shares with low
	high              []byte
	count             uint64 // stripes
	stripes           []byte // the encoded stripe directory
	stripeFilterBytes uint64 // bytes of the stripes' filters with their crc; 0 if one stripe
}

// filterBytes returns the size of all the run's filters with their crcs.
func (h *head) filterBytes() uint64 {
	return crcSize + filterSize(h.entry.count()) + h.stripeFilterBytes
}

// appendHead appends the descriptor without its filters. h.end, h.stripeFilterBytes, Pos, Size and
// Bytes are not stored, because the reader derives them.
func appendHead(dst []byte, h *head) []byte {
	e := &h.entry
	b := make([]byte, 0, 256) // on the stack, which is enough for a short run
	b = binary.AppendUvarint(b, uint64(e.Queue))
	b = binary.AppendUvarint(b, uint64(e.Partition))
	b = binary.AppendUvarint(b, uint64(e.First))
	b = binary.AppendUvarint(b, e.count())
	b = binary.AppendVarint(b, h.firstTime)
	b = binary.AppendUvarint(b, uint64(e.LastTime-h.firstTime))
	b = binary.AppendUvarint(b, uint64(e.PayloadFrom-e.First))
	b = binary.AppendUvarint(b, h.start)
	b = binary.AppendUvarint(b, uint64(len(h.low)))
	b = append(b, h.low...)
	b = binary.AppendUvarint(b, uint64(h.shared))
	b = binary.AppendUvarint(b, uint64(len(h.high)))
	b = append(b, h.high...)
	b = binary.AppendUvarint(b, h.count)
	b = append(b, h.stripes...)

	at := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	dst = append(dst, b...)
	binary.LittleEndian.PutUint32(dst[at:], checksum(dst[at+crcSize:]))
	return dst
}

// appendStripe appends one entry of the stripe directory.
func appendStripe(dst []byte, n int, ids extent, payload int) []byte {
	dst = binary.AppendUvarint(dst, uint64(n))
	dst = binary.AppendUvarint(dst, ids.pack())
	if ids.zstd {
		dst = binary.AppendUvarint(dst, ids.raw)
	}
	return binary.AppendUvarint(dst, uint64(payload))
}

// parseHead parses the descriptor b, read at byte pos of a file whose footer starts at footer. The
// string says why it is invalid, or is empty. The head aliases b; nothing is allocated.
func parseHead(b []byte, pos, footer uint64) (head, string) {
	if len(b) < crcSize || binary.LittleEndian.Uint32(b) != checksum(b[crcSize:]) {
		return head{}, "checksum does not match"
	}
	p := parser{b: b[crcSize:]}
	if size := p.uvarint(); p.bad || size != uint64(len(p.b)) {
		return head{}, "length does not match"
	}
	var h head
	e := &h.entry
	e.Queue, e.Partition = queend.QueueID(p.uvarint()), queend.PartitionID(p.uvarint())
	first, count := p.uvarint(), p.uvarint()
	h.firstTime = p.varint()
	e.LastTime = h.firstTime + int64(p.uvarint())
	dropped := p.uvarint()
	h.start = p.uvarint()
	h.low = p.take(p.uvarint())
	shared := p.uvarint()
	h.high = p.take(p.uvarint())
	h.count = p.uvarint()
	h.stripes = p.b
	switch {
	case p.bad:
		return head{}, "ends early"
	case count == 0 || first > math.MaxInt64 || count > math.MaxInt64-first || dropped > count:
		return head{}, "offsets make no sense"
	case e.LastTime < h.firstTime:
		return head{}, "times make no sense"
	case shared > uint64(len(h.low)):
		return head{}, "id bounds make no sense"
	}
	h.shared = int(shared)
	e.First = queend.Offset(first)
	e.Last = e.First + queend.Offset(count) - 1
	e.PayloadFrom = e.First + queend.Offset(dropped)
	e.Pos, e.Size = pos, uint32(len(b))
	var high [sortKeyChars]byte
	n := copy(high[:], h.low[:h.shared])
	n += copy(high[n:], h.high)
	e.IDs = rangeOf(h.low, high[:n])
	if !h.measure(footer) {
		return head{}, "stripes make no sense"
	}
	e.Bytes = h.end - h.start + uint64(len(b)) + h.filterBytes()
	return h, ""
}

// measure validates the stripe directory, so that later code can trust it, and computes h.end and
// h.stripeFilterBytes.
func (h *head) measure(footer uint64) bool {
	h.end = h.start
	if h.start < headerSize || h.start > footer || h.count > uint64(len(h.stripes)) {
		return false
	}
	p := parser{b: h.stripes}
	next := stripe{first: h.entry.First, pos: h.start}
	left := h.entry.count()
	for range h.count {
		s, n := nextStripe(&p, next)
		if p.bad || n == 0 || n > left || !s.ids.sane() || n > s.ids.raw/minColumns ||
			s.ids.stored > footer || s.payload > footer || s.end() > footer {
			return false
		}
		left -= n
		h.stripeFilterBytes += filterSize(n)
		next = stripe{first: s.last() + 1, pos: s.end()}
	}
	h.end = next.pos
	h.stripeFilterBytes += crcSize
	if h.count < 2 {
		h.stripeFilterBytes = 0
	}
	return left == 0 && len(p.b) == 0
}

// nextStripe parses the directory entry of the stripe that starts at at.first and at.pos. n is its
// unvalidated message count.
func nextStripe(p *parser, at stripe) (s stripe, n uint64) {
	s = at
	n = p.uvarint()
	s.n = int(n)
	stored := p.uvarint()
	s.ids = extent{stored >> 1, stored >> 1, stored&1 != 0}
	if s.ids.zstd {
		s.ids.raw = p.uvarint()
	}
	s.payload = p.uvarint()
	return s, n
}

// overlapping yields the stripes with offsets in [from, to]. It allocates only the iterator.
func (h *head) overlapping(from, to queend.Offset) iter.Seq[stripe] {
	return func(yield func(stripe) bool) {
		p := parser{b: h.stripes}
		next := stripe{first: h.entry.First, pos: h.start}
		for range h.count {
			s, _ := nextStripe(&p, next)
			next = stripe{first: s.last() + 1, pos: s.end()}
			if s.first > to {
				return
			}
			if s.last() >= from && !yield(s) {
				return
			}
		}
	}
}
