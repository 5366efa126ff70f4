package state

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"queend/internal/disk/codec"
)

// Digest is a hash of the logical state. It is the same on every node that has applied the same
// records, whatever their segment files are like (CL8). It covers the offsets of messages, but not
// their contents.
//
// It is the sum of the hashes of all entities, so the order in which they are added does not matter.
type Digest uint64

// Add adds entries of a full snapshot, as BeginSnapshot and WalkSnapshot return them.
func (g *Digest) Add(entries []byte) {
	for len(entries) > 0 {
		end := 4 + binary.LittleEndian.Uint32(entries)
		g.addEntry(entries[4:end])
		entries = entries[end:]
	}
}

func (g *Digest) addEntry(entry []byte) {
	d := codec.Decoder{Buf: entry}
	switch d.Byte() {
	case kindFileNew, kindSpoolDrained: // local
	case KindGlobalsSnapshot:
		_, _, _ = d.Uint(), d.Uint(), d.Uint()
		numbers := d.Since(entry)
		d.Uint() // the last file number is local
		g.add(numbers, d.Buf)
	case KindPartitionSnapshot:
		var head Partition
		head.decodeHead(&d)
		logical := d.Since(entry)
		d.Offset() // Flushed and the runs are local
		decodeRuns(&d, head.one[:0])
		g.add(logical, nil)
		for d.Err == nil && len(d.Buf) > 0 { // the order of cursors is not replicated
			before := d.Buf
			new(Cursor).decode(&d)
			g.add(head.UUID[:], d.Since(before))
		}
	default:
		g.add(entry, nil)
	}
}

// add adds the hash of two slices joined.
func (g *Digest) add(first, second []byte) {
	*g += Digest(xxhash.Sum64(append(first[:len(first):len(first)], second...)))
}
