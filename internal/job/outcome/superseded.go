package outcome

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"iter"
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// A message is superseded when its run has moved on to a timer or to a replay. A seek back or a new group must pass it,
// or one job would be delivered once for each of its messages (WF5).
//
// A recorded end cannot say that, because it belongs to one group, may need the disk, and does not last as long as the
// message. So a hidden row has one bit for each message of a block, if any of them is superseded.

// blockBits balances the memory of a row against the bytes that each suspension logs.
const blockBits = 512

var noBits = string(make([]byte, blockBits/8))

func supersededRow(p queend.PartitionID, block queend.Offset) state.Key {
	var numbers [16]byte
	binary.BigEndian.PutUint64(numbers[:], uint64(p))
	binary.BigEndian.PutUint64(numbers[8:], uint64(block))
	return state.Key{Tenant: state.DefaultTenant, Space: state.SupersededSpace, Name: hex.EncodeToString(numbers[:])}
}

// Supersede adds the events for some messages. A record may have one call for a partition.
func Supersede(s *state.State, rec *state.Record, messages ...state.Address) {
	for p, ranges := range byPartition(messages) {
		supersedeFrom(s, rec, p, 0, ranges)
	}
}

// byPartition yields the distinct messages of each partition in order, as ranges of one. It changes the slice.
func byPartition(messages []state.Address) iter.Seq2[queend.PartitionID, []state.OffsetRange] {
	slices.SortFunc(messages, state.Address.Compare)
	return func(yield func(queend.PartitionID, []state.OffsetRange) bool) {
		for rest := slices.Compact(messages); len(rest) > 0; {
			p := rest[0].Partition
			var ranges []state.OffsetRange
			for ; len(rest) > 0 && rest[0].Partition == p; rest = rest[1:] {
				ranges = append(ranges, state.OffsetRange{From: rest[0].Offset, End: rest[0].Offset + 1})
			}
			if !yield(p, ranges) {
				return
			}
		}
	}
}

// SupersedeRetained is Supersede for the retained messages of some ranges, which are in order.
func SupersedeRetained(s *state.State, rec *state.Record, p *state.Partition, ranges []state.OffsetRange) {
	supersedeFrom(s, rec, p.ID, p.Start, ranges)
}

func supersedeFrom(
	s *state.State, rec *state.Record, p queend.PartitionID, from queend.Offset, ranges []state.OffsetRange,
) {
	for next := from; len(ranges) > 0; {
		block := max(next, ranges[0].From) / blockBits
		key, bits := supersededRow(p, block), make([]byte, blockBits/8)
		old, _ := s.Rows.Get(key)
		copy(bits, old.Value)
		for next = (block + 1) * blockBits; len(ranges) > 0; ranges = ranges[1:] {
			for off := max(ranges[0].From, next-blockBits); off < min(ranges[0].End, next); off++ {
				bits[off%blockBits/8] |= 1 << (off % 8)
			}
			if ranges[0].End > next {
				break
			}
		}
		if string(bits) != cmp.Or(old.Value, noBits) {
			s.SetHiddenRow(rec, key, string(bits))
		}
	}
}

// Superseded answers for the messages of one partition during one hold of the lock, with one look-up for each block.
// The zero value is ready for use.
type Superseded struct {
	end  queend.Offset // of the block that bits belongs to
	bits string
}

// Has reports whether a message is superseded.
func (x *Superseded) Has(s *state.State, p *state.Partition, off queend.Offset) bool {
	if off < 0 || !s.HasSuperseded(p) {
		return false
	}
	if block := off / blockBits; x.end != (block+1)*blockBits {
		row, _ := s.Rows.Get(supersededRow(p.ID, block))
		x.end, x.bits = (block+1)*blockBits, row.Value
	}
	i := int(off % blockBits / 8)
	return i < len(x.bits) && x.bits[i]&(1<<(off%8)) != 0
}

// Passes reports whether a claim passes a pending message, because it is superseded and the group has not begun it.
func (x *Superseded) Passes(s *state.State, p *state.Partition, pos *delivery.Position, off queend.Offset) bool {
	return x.Has(s, p, off) && pos.Standing(p, off).Deliveries == 0
}

// SupersededRanges returns the superseded messages in [from, end), in order.
func SupersededRanges(s *state.State, p *state.Partition, from, end queend.Offset) (ranges []state.OffsetRange) {
	var x Superseded
	for off := from; off < end; off++ {
		switch last := len(ranges) - 1; {
		case !x.Has(s, p, off):
		case last >= 0 && ranges[last].End == off:
			ranges[last].End++
		default:
			ranges = append(ranges, state.OffsetRange{From: off, End: off + 1})
		}
	}
	return ranges
}

// SweepSuperseded examines up to n rows after the one with a name, and adds the removal of those whose messages are
// gone. It returns the name to go on with, which is "" after the last.
func SweepSuperseded(s *state.State, rec *state.Record, after string, n int) (next string) {
	for row := range s.Rows.WithPrefix(state.Key{Tenant: state.DefaultTenant, Space: state.SupersededSpace}, after) {
		var numbers [16]byte
		_, _ = hex.Decode(numbers[:], []byte(row.Name)) //nolint:errcheck // supersededRow has made it
		p := s.Partitions.Peek(queend.PartitionID(binary.BigEndian.Uint64(numbers[:])))
		end := queend.Offset(binary.BigEndian.Uint64(numbers[8:])+1) * blockBits
		if p == nil || p.Start >= min(end, p.End) {
			rec.Add(&state.RowGone{Key: row.Key})
		}
		n--
		if n == 0 {
			return row.Name
		}
	}
	return ""
}
