package segment

import (
	"encoding/binary"

	"queend"
)

// stripeBuilder encodes one stripe. It buffers the payload blocks, because the id block that lists
// them comes first in the file. It uses at most about 4 MiB plus two payloads.
type stripeBuilder struct {
	partition  queend.PartitionID
	first      queend.Offset
	blockBytes int
	level      int
	temporary  bool // see Writer.Temporary

	n                                 int
	flags, times, ids, payloadLengths []byte
	txnLengths, packed, traces        []byte
	producerLengths, headerLengths    []byte
	options, txns, producers, headers []byte

	lastTime int64
	runFrom  queend.ID // first id of the open sequence in ids
	runNext  queend.ID // the id that would continue it
	runStep  uint64
	runCount uint64

	payloadBytes int    // total size of the payloads
	raw          []byte // payload block being filled
	rawCount     int    // its messages
	blocks       []byte // directory of the payload blocks
	blockCount   int
	stored       []byte // finished payload blocks
	block        []byte // scratch for the id block
	out          []byte // scratch for its stored form
}

// reset empties the builder for the stripe that starts at first.
func (s *stripeBuilder) reset(p queend.PartitionID, first queend.Offset) {
	s.partition, s.first, s.n = p, first, 0
	for _, b := range []*[]byte{
		&s.flags, &s.times, &s.ids, &s.payloadLengths, &s.txnLengths, &s.packed, &s.traces,
		&s.producerLengths, &s.headerLengths, &s.options, &s.txns, &s.producers, &s.headers,
		&s.raw, &s.blocks, &s.stored,
	} {
		*b = (*b)[:0]
	}
	s.lastTime, s.runCount, s.runStep = 0, 0, 0
	s.payloadBytes, s.rawCount, s.blockCount = 0, 0, 0
}

// columnBytes estimates the current size of the id block.
func (s *stripeBuilder) columnBytes() int {
	return len(s.flags) + len(s.times) + len(s.ids) + len(s.payloadLengths) + len(s.txnLengths) +
		len(s.packed) + len(s.traces) + len(s.producerLengths) + len(s.headerLengths) +
		len(s.options) + len(s.txns) + len(s.producers) + len(s.headers) + len(s.blocks)
}

// fits reports whether m fits into the stripe.
func (s *stripeBuilder) fits(m *Message) bool {
	if s.n == 0 {
		return true
	}
	columns := s.columnBytes() + 80 + len(m.TxnID) + len(m.Producer) + len(m.Headers)
	return s.n < maxStripeMessages && columns <= s.blockBytes && s.payloadBytes+len(m.Payload) <= maxStripePayload
}

// add appends a copy of m.
func (s *stripeBuilder) add(m *Message) {
	flags := s.addTxn(m)
	if m.Encrypted {
		flags |= flagEncrypted
	}
	if !m.TraceID.IsZero() {
		flags |= flagTrace
		s.traces = append(s.traces, m.TraceID[:]...)
	}
	if m.HasProducer {
		flags |= flagProducer
		s.producerLengths = binary.AppendUvarint(s.producerLengths, uint64(len(m.Producer)))
		s.producers = append(s.producers, m.Producer...)
	}
	if m.Headers != nil {
		flags |= flagHeaders
		s.headerLengths = binary.AppendUvarint(s.headerLengths, uint64(len(m.Headers)))
		s.headers = append(s.headers, m.Headers...)
	}
	if options := uint64(m.TTLSeconds)<<8 | uint64(m.Priority); options != 0 {
		flags |= flagOptions
		s.options = binary.AppendUvarint(s.options, options)
	}
	s.flags = append(s.flags, flags)
	s.times = binary.AppendVarint(s.times, m.Time-s.lastTime)
	s.lastTime = m.Time
	s.addID(m.ID)
	s.addPayload(m)
	s.n++
}

// addTxn stores the transaction id in its shortest lossless form and returns that form's flag.
func (s *stripeBuilder) addTxn(m *Message) byte {
	if id, ok := packUUID(m.TxnID); ok {
		if id == m.ID {
			return 0
		}
		s.packed = append(s.packed, id[:]...)
		return flagPacked
	}
	s.txnLengths = binary.AppendUvarint(s.txnLengths, uint64(len(m.TxnID)))
	s.txns = append(s.txns, m.TxnID...)
	return flagVerbatim
}

// addID extends the open sequence of ids or starts a new one. The second id sets the step.
func (s *stripeBuilder) addID(id queend.ID) {
	switch {
	case s.runCount == 1 && id == s.runFrom:
		s.runStep = 0
	case s.runCount == 1 && id == stepID(s.runFrom, 1):
		s.runStep = 1
	case s.runCount > 1 && id == s.runNext:
	default:
		s.closeRun()
		s.runFrom = id
	}
	s.runCount++
	s.runNext = stepID(id, s.runStep)
}

func (s *stripeBuilder) closeRun() {
	if s.runCount == 0 {
		return
	}
	s.ids = binary.AppendUvarint(s.ids, s.runCount<<1|s.runStep)
	s.ids = append(s.ids, s.runFrom[:]...)
	s.runCount, s.runStep = 0, 0
}

// addPayload adds the payload to the open block, or splits it into its own blocks if it is too
// large.
func (s *stripeBuilder) addPayload(m *Message) {
	p := m.Payload
	if m.Gone {
		p = nil
	}
	s.payloadLengths = binary.AppendUvarint(s.payloadLengths, uint64(len(p)))
	s.payloadBytes += len(p)
	if s.rawCount > 0 && len(s.raw)+len(p) > s.blockBytes {
		s.closePayload()
	}
	if len(p) < maxBlock {
		s.raw = append(s.raw, p...)
		s.rawCount++
		return
	}
	for count := 1; len(p) > 0; count = 0 {
		piece := p[:min(len(p), maxBlock)]
		p = p[len(piece):]
		s.putPayload(piece, count)
	}
}

// closePayload finishes the open payload block.
func (s *stripeBuilder) closePayload() {
	if s.rawCount > 0 {
		s.putPayload(s.raw, s.rawCount)
	}
	s.raw, s.rawCount = s.raw[:0], 0
}

// putPayload stores a payload block in which count messages start.
func (s *stripeBuilder) putPayload(raw []byte, count int) {
	var x extent
	s.blockCount++
	s.stored, x = appendBlock(s.stored, s.partition, s.first, s.blockCount, raw, s.levelFor(raw))
	s.blocks = binary.AppendUvarint(s.blocks, uint64(count))
	s.blocks = binary.AppendUvarint(s.blocks, x.pack())
}

// finish returns the stored id block, its extent and the stored payload blocks. The slices are
// valid until reset.
func (s *stripeBuilder) finish() (ids []byte, x extent, payload []byte) {
	s.closeRun()
	if s.payloadBytes > 0 {
		s.closePayload()
	}
	b := append(s.block[:0], s.flags...)
	b = append(b, s.times...)
	b = append(b, s.ids...)
	b = append(b, s.payloadLengths...)
	b = binary.AppendUvarint(b, uint64(s.blockCount))
	for _, column := range [][]byte{
		s.blocks, s.txnLengths, s.packed, s.traces, s.producerLengths, s.headerLengths,
		s.options, s.txns, s.producers, s.headers,
	} {
		b = append(b, column...)
	}
	s.block = b
	s.out, x = appendBlock(s.out[:0], s.partition, s.first, 0, b, s.idLevel())
	return s.out, x, s.stored
}

// levelFor returns the compression level of a block.
func (s *stripeBuilder) levelFor(raw []byte) int {
	if s.temporary && len(raw) < temporaryRawBelow {
		return levelNone
	}
	return s.level
}

// idLevel returns the compression level of the id block. The fastest level skips a block that is
// mostly UUIDs: saving five bytes per id would take a third as long as compressing the payloads.
func (s *stripeBuilder) idLevel() int {
	if s.level == 1 && len(s.ids)+len(s.packed) > len(s.block)/4*3 {
		return levelNone
	}
	return s.levelFor(s.block)
}
