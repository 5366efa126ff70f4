package segment

import (
	"encoding/binary"

	"queend"
)

// parser consumes values from b. After the first failure it returns zeros and bad stays set, so
// callers check once per group of values, and always before they use a value to allocate.
type parser struct {
	b   []byte
	bad bool
}

func (p *parser) uvarint() uint64 {
	v, n := binary.Uvarint(p.b)
	if n <= 0 {
		p.fail()
		return 0
	}
	p.b = p.b[n:]
	return v
}

func (p *parser) varint() int64 {
	v, n := binary.Varint(p.b)
	if n <= 0 {
		p.fail()
		return 0
	}
	p.b = p.b[n:]
	return v
}

// take returns the next n bytes, which alias b.
func (p *parser) take(n uint64) []byte {
	if n > uint64(len(p.b)) {
		p.fail()
		return nil
	}
	v := p.b[:n:n]
	p.b = p.b[n:]
	return v
}

func (p *parser) id() (id queend.ID) {
	copy(id[:], p.take(uint64(len(id))))
	return id
}

func (p *parser) fail() { p.b, p.bad = nil, true }
