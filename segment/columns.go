package segment

import (
	"encoding/binary"
	"math"
	"slices"

	"queend"
)

// payloadBlock is one payload block of a stripe.
type payloadBlock struct {
	extent
	at   uint64 // start in the stripe's payload stream
	skip uint64 // stored bytes of the payload blocks before it, with their crcs
}

// columns is a parsed id block. Its byte slices alias the block.
//
// After parse, payloads, txns, producers and headers each hold n+1 ascending positions. Message i
// owns the bytes between positions i and i+1.
type columns struct {
	n         int
	flags     []byte
	times     []int64
	ids       []queend.ID
	payloads  []uint64 // positions in the payload stream
	blocks    []payloadBlock
	stored    uint64   // bytes of all payload blocks, with their crcs
	txns      []uint32 // positions in txnBytes, which holds only verbatim ids
	txnBytes  []byte
	packed    []byte
	packedAt  []uint32 // per message, the number of packed transaction ids before it
	traces    []queend.ID
	producers []uint32
	headers   []uint32
	options   []uint64 // per message; empty if none has flagOptions
	prodBytes []byte
	headBytes []byte
}

// parse parses a decompressed id block of n messages and reports whether it is valid. It reuses
// c's slices and allocates at most 100 bytes per byte of block.
func (c *columns) parse(block []byte, n int) bool {
	if n < 1 || n > len(block)/minColumns {
		return false
	}
	c.n = n
	p := parser{b: block}
	c.flags = p.take(uint64(n))
	c.parseTimes(&p)
	if !c.parseIDs(&p) || !c.parsePayloads(&p) {
		return false
	}
	var used byte
	for _, f := range c.flags {
		if f&^flagsKnown != 0 || f&(flagPacked|flagVerbatim) == flagPacked|flagVerbatim {
			return false
		}
		used |= f
	}
	c.txns = c.parseLengths(&p, c.txns, flagVerbatim, MaxTxnID)
	c.parseFixed(&p)
	c.producers = c.parseLengths(&p, c.producers, flagProducer, MaxProducer)
	c.headers = c.parseLengths(&p, c.headers, flagHeaders, MaxHeaders)
	if c.options = c.options[:0]; used&flagOptions != 0 {
		c.parseOptions(&p)
	}
	if p.bad {
		return false
	}
	c.txnBytes = p.take(uint64(c.txns[n]))
	c.prodBytes = p.take(uint64(c.producers[n]))
	c.headBytes = p.take(uint64(c.headers[n]))
	return !p.bad && len(p.b) == 0
}

// size returns the memory use of the columns, excluding the block.
func (c *columns) size() int {
	return 8*cap(c.times) + 16*(cap(c.ids)+cap(c.traces)) + 8*(cap(c.payloads)+cap(c.options)) + 48*cap(c.blocks) +
		4*(cap(c.txns)+cap(c.packedAt)+cap(c.producers)+cap(c.headers))
}

func (c *columns) parseTimes(p *parser) {
	c.times = slices.Grow(c.times[:0], c.n)
	var t int64
	for range c.n {
		t += p.varint()
		c.times = append(c.times, t)
	}
}

func (c *columns) parseIDs(p *parser) bool {
	c.ids = slices.Grow(c.ids[:0], c.n)
	for len(c.ids) < c.n {
		run := p.uvarint()
		id := p.id()
		if p.bad || run>>1 == 0 || run>>1 > uint64(c.n-len(c.ids)) {
			return false
		}
		for range run >> 1 {
			c.ids = append(c.ids, id)
			id = stepID(id, run&1)
		}
	}
	return true
}

// stepID adds step to the last eight bytes of the id, which wrap around.
func stepID(id queend.ID, step uint64) queend.ID {
	binary.BigEndian.PutUint64(id[8:], binary.BigEndian.Uint64(id[8:])+step)
	return id
}

// parsePayloads reads the payload lengths and the directory of their blocks.
func (c *columns) parsePayloads(p *parser) bool {
	c.payloads = append(slices.Grow(c.payloads[:0], c.n+1), 0)
	var at uint64
	for range c.n {
		length := p.uvarint()
		if length > MaxPayload {
			return false
		}
		at += length
		c.payloads = append(c.payloads, at)
	}
	c.blocks, c.stored = c.blocks[:0], 0
	count := p.uvarint()
	if p.bad || count > uint64(len(p.b)) || count == 0 && at != 0 {
		return false
	}
	msg, from := 0, uint64(0)
	for range count {
		n, stored := p.uvarint(), p.uvarint()
		if n > uint64(c.n-msg) {
			return false
		}
		msg += int(n)
		to := c.payloads[msg]
		// Only a payload that is alone in its block may continue in the next.
		if n <= 1 {
			to = min(to, from+maxBlock)
		}
		b := payloadBlock{extent{stored >> 1, to - from, stored&1 != 0}, from, c.stored}
		if !b.sane() || n == 0 && b.raw == 0 {
			return false
		}
		c.stored += b.stored + crcSize
		c.blocks = append(c.blocks, b)
		from = to
	}
	return from == at && (count == 0 || msg == c.n)
}

// parseLengths reads the lengths for the messages that have flag and returns them as cumulative
// positions. The sum cannot overflow, because n < 2^20 and each length is below 2^19.
func (c *columns) parseLengths(p *parser, places []uint32, flag byte, limit uint64) []uint32 {
	places = append(slices.Grow(places[:0], c.n+1), 0)
	var at uint64
	for _, f := range c.flags {
		if f&flag != 0 {
			length := p.uvarint()
			if length > limit || at+length > math.MaxUint32 {
				p.fail()
			} else {
				at += length
			}
		}
		places = append(places, uint32(at))
	}
	return places
}

// parseFixed reads the 16-byte columns: packed transaction ids and trace ids.
func (c *columns) parseFixed(p *parser) {
	c.packedAt = slices.Grow(c.packedAt[:0], c.n)
	var packed, traces uint32
	for _, f := range c.flags {
		c.packedAt = append(c.packedAt, packed)
		if f&flagPacked != 0 {
			packed++
		}
		if f&flagTrace != 0 {
			traces++
		}
	}
	c.packed = p.take(16 * uint64(packed))
	if uint64(traces)*16 > uint64(len(p.b)) {
		p.fail()
		return
	}
	c.traces = slices.Grow(c.traces[:0], c.n)
	for _, f := range c.flags {
		var id queend.ID
		if f&flagTrace != 0 {
			id = p.id()
		}
		c.traces = append(c.traces, id)
	}
}

// parseOptions reads the priorities and lifetimes.
func (c *columns) parseOptions(p *parser) {
	for _, f := range c.flags {
		var options uint64
		if f&flagOptions != 0 {
			if options = p.uvarint(); options>>8 > math.MaxUint32 {
				p.fail()
			}
		}
		c.options = append(c.options, options)
	}
}

// appendTxn appends the transaction id of message i to dst.
func (c *columns) appendTxn(dst []byte, i int) []byte {
	switch c.flags[i] & (flagPacked | flagVerbatim) {
	case flagVerbatim:
		return append(dst, c.txnBytes[c.txns[i]:c.txns[i+1]]...)
	case flagPacked:
		at := 16 * c.packedAt[i]
		return queend.ID(c.packed[at : at+16]).Append(dst)
	}
	return c.ids[i].Append(dst)
}

// metaSize returns the total size of the transaction ids, producers and headers in [lo, hi).
func (c *columns) metaSize(lo, hi int) int {
	size := int(c.txns[hi]-c.txns[lo]) + int(c.producers[hi]-c.producers[lo]) + int(c.headers[hi]-c.headers[lo])
	for _, f := range c.flags[lo:hi] {
		if f&flagVerbatim == 0 {
			size += 36
		}
	}
	return size
}

// message returns message i without its payload. It copies the message's bytes to arena, which
// must have the capacity.
func (c *columns) message(i int, first queend.Offset, arena []byte) (Message, []byte) {
	f := c.flags[i]
	m := Message{
		Offset: first + queend.Offset(i), Time: c.times[i], ID: c.ids[i], TraceID: c.traces[i],
		HasProducer: f&flagProducer != 0, Encrypted: f&flagEncrypted != 0,
	}
	if f&flagOptions != 0 {
		m.Priority, m.TTLSeconds = uint8(c.options[i]), uint32(c.options[i]>>8)
	}
	at := len(arena)
	arena = c.appendTxn(arena, i)
	m.TxnID, at = arena[at:len(arena):len(arena)], len(arena)
	if m.HasProducer {
		arena = append(arena, c.prodBytes[c.producers[i]:c.producers[i+1]]...)
		m.Producer, at = arena[at:len(arena):len(arena)], len(arena)
	}
	if f&flagHeaders != 0 {
		arena = append(arena, c.headBytes[c.headers[i]:c.headers[i+1]]...)
		m.Headers = arena[at:len(arena):len(arena)]
	}
	return m, arena
}
