package state

import (
	"encoding/binary"
	"strings"

	"queend"
	"queend/internal/disk/codec"
)

// Key identifies a row of the key-value store or a timer.
type Key struct {
	Tenant queend.ID `dump:"tenant"`
	// Space is the namespace of a row, or the queue of a timer. It is not empty, and only its first
	// byte may be zero, which marks a namespace that belongs to the broker.
	Space string `dump:"space"`
	Name  string `dump:"name"`
}

// MaxRowKey bounds the bytes of a Key's Space and Name together.
const MaxRowKey = 16 << 10

func (k Key) encode(e *codec.Encoder) {
	e.ID(k.Tenant)
	e.Text(k.Space)
	e.Text(k.Name)
}

func decodeKey(d *codec.Decoder) Key {
	k := Key{Tenant: d.ID(), Space: d.Text(), Name: d.Text()}
	if d.Err == nil && (k.Space == "" || strings.Contains(k.Space[1:], "\x00") || len(k.Space)+len(k.Name) > MaxRowKey) {
		d.Fail("a row or timer has an invalid key")
	}
	return k
}

// packed is a row or a timer as memory holds it. One string without pointers takes a single
// allocation, and the garbage collector does not scan it.
//
//	| length u16 | tenant | space | 0 | name | fields |
//
// length counts the bytes from tenant to name. Those bytes sort by tenant, space and name.
type packed string

const tenantBytes = len(queend.ID{})

// pack joins a key and its fields. Without fields, the result serves to search a table. The key may then
// have any length: it is cut to one that still exceeds that of every item.
func pack(k Key, fields ...string) packed {
	k.Space, k.Name = k.Space[:min(len(k.Space), MaxRowKey+1)], k.Name[:min(len(k.Name), MaxRowKey+1)]
	length, rest := tenantBytes+len(k.Space)+1+len(k.Name), 0
	for _, field := range fields {
		rest += len(field)
	}
	var b strings.Builder
	b.Grow(2 + length + rest)
	b.Write([]byte{byte(length), byte(length >> 8)})
	b.Write(k.Tenant[:])
	b.WriteString(k.Space)
	b.WriteByte(0)
	b.WriteString(k.Name)
	for _, field := range fields {
		b.WriteString(field)
	}
	return packed(b.String())
}

func (p packed) keyEnd() int     { return 2 + int(p[0]) + int(p[1])<<8 }
func (p packed) sortKey() string { return string(p[2:p.keyEnd()]) }
func (p packed) fields() string  { return string(p[p.keyEnd():]) }

// number returns the i-th of the 64-bit numbers with which the fields begin.
func (p packed) number(i int) int64 {
	return int64(binary.LittleEndian.Uint64([]byte(p.fields()[8*i:][:8])))
}

// appendNumbers appends numbers as packed.number reads them.
func appendNumbers(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(n))
	}
	return dst
}

func (p packed) key() (k Key) {
	text := p.sortKey()
	text = text[copy(k.Tenant[:], text):]
	end := 1 + strings.IndexByte(text[1:], 0)
	k.Space, k.Name = text[:end], text[end+1:]
	return k
}
