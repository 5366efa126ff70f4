package state

import (
	"strconv"

	"queend"
)

// A reader may keep its offset outside the broker, so the offsets of a partition must not begin again after it has
// been removed as idle (R94). Remembering each name would take as much memory as keeping the partition. Instead one
// hidden row for each queue has the highest end of its removed partitions, and all new ones begin there. The row has
// the number of the queue as its name.
const firstOffsetSpace = "\x00first-offset"

// maxFirstOffset keeps the offsets of a partition from overflowing.
const maxFirstOffset = 1 << 62

func (q *Queue) firstOffsetRow() Key {
	return Key{Tenant: DefaultTenant, Space: firstOffsetSpace, Name: strconv.FormatUint(uint64(q.ID), 10)}
}

// FirstOffset returns the offset at which a new partition of a queue begins.
func (s *State) FirstOffset(q *Queue) queend.Offset {
	if s.Rows.Len() == 0 {
		return 0
	}
	row, _ := s.Rows.Get(q.firstOffsetRow())
	first, _ := strconv.ParseInt(row.Value, 10, 64) //nolint:errcheck // it is 0 without a row
	return queend.Offset(first)
}

// RaiseFirstOffset adds the event that makes later partitions of a queue begin at an offset or above.
func (s *State) RaiseFirstOffset(rec *Record, q *Queue, to queend.Offset) {
	if to > s.FirstOffset(q) {
		s.SetHiddenRow(rec, q.firstOffsetRow(), strconv.FormatInt(int64(to), 10))
	}
}

// ForgetFirstOffset adds the removal of a queue's row, if it has one, to the record that deletes the queue.
func (s *State) ForgetFirstOffset(rec *Record, q *Queue) {
	if s.FirstOffset(q) > 0 {
		rec.Add(&RowGone{Key: q.firstOffsetRow()})
	}
}
