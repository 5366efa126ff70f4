package outcome

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/state"
)

// The key of an entry is the transaction id of its message. The keys are part of the data format.

// isKeyedByID reports whether an entry is found by the id of its job, instead of an address.
func (x *Entry) isKeyedByID(version byte) bool {
	leadsFromID := x.Kind == Replayed || x.Kind == Named || x.Kind == Renamed || x.Kind == Held
	hasNoAddress := x.At == Nowhere || version == format6Entry
	byID := leadsFromID || hasNoAddress
	return x.End == 0 && byID && x.Kind != Chunk
}

// key returns the key of an entry for one job.
func (x *Entry) key(version byte) []byte {
	if x.isKeyedByID(version) {
		return idKey(x.Home, x.ID)
	}
	return addressKey(x.At)
}

// anyHome stands for the home in the key of a name that a search without one finds.
const anyHome = ""

// idKey is the id itself for most jobs, which keeps UUIDs compact and ordered. Otherwise it is a zero byte, the length
// of the home, the home and the id.
func idKey(home string, id []byte) []byte {
	if home == state.DefaultPartition && len(id) > 0 && id[0] != 0 {
		return id
	}
	e := codec.Encoder{Buf: make([]byte, 1, 4+len(home)+len(id))}
	e.Text(home)
	return append(e.Buf, id...)
}

func splitKey(key []byte) (home string, id []byte) {
	rest, hasHome := bytes.CutPrefix(key, []byte{0})
	if !hasHome {
		return state.DefaultPartition, key
	}
	d := codec.Decoder{Buf: rest}
	home = d.Text()
	return home, d.Buf
}

func addressKey(at state.Address) []byte {
	key := binary.AppendUvarint(make([]byte, 2, 16), uint64(at.Partition))
	return binary.AppendUvarint(key, uint64(at.Offset))
}

// A range is stored under the one or two aligned blocks of offsets that it touches. The size of those blocks is the
// lowest power of 16 that holds its length. A block therefore has few ranges, and an offset lies in few blocks.
const (
	levelBits = 4
	levels    = 64 / levelBits
)

func levelOf(length queend.Offset) int { return max(bits.Len64(uint64(length-1))-1, 0) / levelBits }

func blockOf(off queend.Offset, level int) uint64 { return uint64(off) >> (levelBits * (level + 1)) }

func blockKey(p queend.PartitionID, off queend.Offset, level int) []byte {
	key := binary.AppendUvarint(append(make([]byte, 0, 16), byte(level)), uint64(p))
	return binary.AppendUvarint(key, blockOf(off, level))
}
