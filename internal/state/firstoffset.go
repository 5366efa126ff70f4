package state

import (
	"strconv"

	"queend"
	"queend/internal/disk/codec"
)

// A reader may keep its offset outside the broker, so the offsets of a partition must not begin again after it has
// been removed as idle (R94). Remembering each name would take as much memory as keeping the partition. Instead one
// hidden row for each queue has the highest end of its removed partitions, and all new ones begin there. The row has
// the number of the queue as its name.
const firstOffsetSpace = "\x00first-offset"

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

// FirstOffsetSet makes a new partition begin above 0. In a snapshot it only restores Partition.First.
type FirstOffsetSet struct {
	Partition queend.PartitionID `dump:"partition"`
	First     queend.Offset      `dump:"first"`
}

func (v *FirstOffsetSet) encode(e *codec.Encoder) {
	e.Byte(kindFirstOffsetSet)
	e.Uint(uint64(v.Partition))
	e.Offset(v.First)
}

func (v *FirstOffsetSet) decode(d *codec.Decoder) {
	v.Partition, v.First = queend.PartitionID(d.Uint()), d.Offset()
}

func (v *FirstOffsetSet) apply(s *State, _ int64) {
	p := s.Partitions.Get(v.Partition)
	if p == nil || v.First <= 0 {
		return
	}
	s.touchPartition(p)
	if p.End == 0 {
		p.Start, p.End, p.Flushed = v.First, v.First, v.First
	}
	p.First = min(v.First, p.Start)
}

// AddPartition adds the events that create a partition whose offsets begin at first.
func (r *Record) AddPartition(ev *PartitionNew, first queend.Offset) {
	r.Add(ev)
	if first > 0 {
		r.Add(&FirstOffsetSet{ev.ID, first})
	}
}
