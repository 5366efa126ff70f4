package state

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"queend"
	"queend/internal/codec"
)

// Record collects the events of one record.
type Record struct {
	Encoder   codec.Encoder
	Timestamp int64
	Totals    Totals
	// How many numbers of each kind its events have taken (reserve).
	Queues, Partitions, Groups uint64
	DeadLetterSlots            map[queend.QueueID]*DeadLetterSlot
}

// NewRecord starts a record whose events happen at a timestamp.
func NewRecord(timestamp int64) *Record {
	r := &Record{Timestamp: timestamp}
	r.Encoder.Fixed64(uint64(timestamp))
	return r
}

// Add encodes an event into the record.
func (r *Record) Add(ev Event) { ev.encode(&r.Encoder) }

// Empty reports whether nothing was added.
func (r *Record) Empty() bool { return len(r.Encoder.Buf) == 8 }

// Size is the bytes collected so far.
func (r *Record) Size() int { return len(r.Encoder.Buf) }

// DeadLetterSlot is where the dead letters of a queue go within one bundle: its
// internal partition may be made by the same bundle, and several letters of
// the bundle follow one another.
type DeadLetterSlot struct {
	Partition queend.PartitionID
	Next      queend.Offset
}

// DecodeRecord hands the events of a record to visit, in order. It returns
// the stamp. Slices inside the events alias rec, and an event is valid until the
// next one is decoded.
func DecodeRecord(raw []byte, visit func(Event)) (int64, error) {
	d := codec.Decoder{Buf: raw}
	timestamp := int64(d.Fixed64())
	var ev Event
	for d.Err == nil && len(d.Buf) > 0 {
		kind := d.Byte()
		if _, again := ev.(*Pushed); !again || kind != kindPushed { // there is one for each partition
			ev = newEvent(kind)
		}
		if ev == nil {
			return timestamp, fmt.Errorf("%w: unknown event kind %d", codec.ErrDamagedRecord, kind)
		}
		ev.decode(&d)
		if d.Err == nil {
			visit(ev)
		}
	}
	return timestamp, d.Err
}

// RecordTimestamp reads the stamp in front of a record.
func RecordTimestamp(raw []byte) (int64, error) {
	d := codec.Decoder{Buf: raw}
	timestamp := int64(d.Fixed64())
	return timestamp, d.Err
}

// ReserveQueue takes the next queue number for an event of the bundle.
func (s *State) ReserveQueue(rec *Record) queend.QueueID {
	rec.Queues++
	return s.LastQueue + queend.QueueID(rec.Queues)
}

// ReservePartition takes the next partition number for an event of the bundle.
func (s *State) ReservePartition(rec *Record) queend.PartitionID {
	rec.Partitions++
	return s.LastPartition + queend.PartitionID(rec.Partitions)
}

// ReserveGroup takes the next group number for an event of the bundle.
func (s *State) ReserveGroup(rec *Record) queend.GroupID {
	rec.Groups++
	return s.LastGroup + queend.GroupID(rec.Groups)
}

// ApplyRecord applies a record the broker wrote itself.
func (s *State) ApplyRecord(raw []byte) {
	timestamp := int64(binary.LittleEndian.Uint64(raw))
	if _, err := DecodeRecord(raw, func(ev Event) { ev.apply(s, timestamp) }); err != nil {
		panic("broker: own record does not decode: " + err.Error())
	}
	s.LastTimestamp = max(s.LastTimestamp, timestamp)
}

// Replay applies a record that was read from the log. An error means that the record is
// damaged, or that records before it are missing.
func (s *State) Replay(raw []byte) error {
	timestamp, err := RecordTimestamp(raw)
	var gap error
	if err == nil {
		_, err = DecodeRecord(raw, func(ev Event) {
			gap = cmp.Or(gap, s.follows(ev))
			ev.apply(s, timestamp)
		})
	}
	if err = cmp.Or(err, gap); err == nil {
		s.LastTimestamp = max(s.LastTimestamp, timestamp)
	}
	return err
}

// follows refuses messages that do not begin where their partition ends: then
// records before them are missing, and apply would leave them out unsaid.
func (s *State) follows(ev Event) error {
	v, ok := ev.(*Pushed)
	if !ok {
		return nil
	}
	if p := s.Partitions.Get(v.Partition); p != nil && v.First > p.End {
		return fmt.Errorf("queue %q, partition %q: messages %d to %d are missing", p.Queue.Name, p.Name, p.End, v.First-1)
	}
	return nil
}
