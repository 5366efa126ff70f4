package state

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"sync"

	"queend"
	"queend/internal/disk/codec"
	"queend/segment"
)

// Record collects events that happen together, all or none. It becomes one record of the log,
// encoded as its timestamp (u64, little endian) followed by the events, each a kind byte and its
// fields.
type Record struct {
	Encoder      codec.Encoder
	Timestamp    int64
	Totals       Totals
	NeedsUpgrade bool // it has an event of the latest data format
	// How many new numbers its events have reserved.
	Queues, Partitions, Groups uint64
	Versions                   int64
	DeadLetterSlots            map[queend.QueueID]*DeadLetterSlot
	TimerSlots                 *TimerSlots
	OutcomeSlots               map[queend.QueueID]*OutcomeSlots
	Drains                     bool      // it completes a leased message while the memory is full (A20)
	Releases                   []Address // see outcome.Release
	BeforeCommit               func()    // adds the events that depend on all others, unless it is nil

	needsCounted bool                 // see movesGroup
	head         [timestampBytes]byte // the buffer of Encoder until the first event
}

const timestampBytes = 8

// NewRecord starts a record whose events happen at a timestamp.
func NewRecord(timestamp int64) *Record {
	r := new(Record)
	r.Reset(timestamp)
	return r
}

// Reset makes r a new record. It leaves the bytes of earlier events alone, which the log and the
// tails may still use.
func (r *Record) Reset(timestamp int64) {
	*r = Record{Timestamp: timestamp}
	r.Encoder.Buf = r.head[:0]
	r.Encoder.Fixed64(uint64(timestamp))
}

// Add encodes an event into the record.
func (r *Record) Add(ev Event) {
	start := r.Size()
	ev.encode(&r.Encoder)
	r.NeedsUpgrade = r.NeedsUpgrade || r.Encoder.Buf[start] >= firstNewKind || hasNewField(ev)
	r.needsCounted = r.needsCounted || movesGroup(r.Encoder.Buf[start])
}

// hasNewField reports whether an event of an older kind uses a field of the latest data format.
func hasNewField(ev Event) bool {
	switch ev := ev.(type) {
	case *CursorSet:
		return ev.Cursor.Completed != OffsetRange{}
	case *QueueSet:
		return ev.Options.OnFailure != ""
	}
	return false
}

// CursorBytes is the usual size of a CursorSet, erring high.
const CursorBytes = 96

// AddCursor is Add for a CursorSet, without allocating the event.
func (r *Record) AddCursor(partition queend.PartitionID, cur *Cursor) {
	ev := CursorSet{partition, *cur}
	ev.encode(&r.Encoder)
	r.NeedsUpgrade = r.NeedsUpgrade || hasNewField(&ev)
	r.needsCounted = true
}

// AddMessage adds an event that appends one message to a partition.
func (r *Record) AddMessage(partition queend.PartitionID, at queend.Offset, m *segment.Message) {
	AppendPushed(&r.Encoder, partition, at, 1)
	codec.AppendMessage(&r.Encoder, m)
}

// AddTotals encodes Totals into the record, if they are not zero or State.OutcomesSince needs them.
func (r *Record) AddTotals() {
	if r.needsCounted || r.Totals != (Totals{}) {
		(&Counted{r.Totals, true}).encode(&r.Encoder) // Add would allocate the event
	}
}

// Empty reports whether the record has no events.
func (r *Record) Empty() bool { return len(r.Encoder.Buf) == timestampBytes }

// Size returns the encoded size so far.
func (r *Record) Size() int { return len(r.Encoder.Buf) }

// EachEvent passes the events so far to visit, as DecodeRecord does.
func (r *Record) EachEvent(visit func(Event)) {
	if _, err := DecodeRecord(r.Encoder.Buf, visit); err != nil {
		panic("broker: own record does not decode: " + err.Error())
	}
}

// DeadLetterSlot is where the record's next dead letter of a queue goes. The state cannot tell
// that, because the record may create the partition and add several dead letters.
type DeadLetterSlot struct {
	Partition queend.PartitionID
	Next      queend.Offset
}

// TimerSlots say where the record's next timer bodies go. The state cannot tell that, because the
// record may create TimersQueue and its partitions, and add several bodies to each.
type TimerSlots struct {
	Queue queend.QueueID
	Next  map[int64]*Address // by period
}

// DecodeRecord passes the events of a record to visit in order, and returns its timestamp. Slices
// in an event point into raw, and an event is valid only until visit returns.
func DecodeRecord(raw []byte, visit func(Event)) (int64, error) {
	return decodeRecord(raw, func(_ byte, ev Event, _ int) { visit(ev) })
}

// recordDecoder has the memory for the most frequent events, so that decoding need not allocate it.
type recordDecoder struct {
	codec.Decoder
	pushed    Pushed
	counted   Counted
	cursorSet CursorSet
	jobsSet   JobsSet
	logStart  LogStart
	idsGone   IDsGone
}

var recordDecoders = sync.Pool{New: func() any { return new(recordDecoder) }}

// event is newEvent, but the result is valid only until the next call.
func (d *recordDecoder) event(kind byte) Event {
	switch kind {
	case kindPushed:
		return &d.pushed
	case kindCounted:
		return &d.counted
	case kindCursorSet:
		d.cursorSet = CursorSet{} // most of its fields are optional
		return &d.cursorSet
	case kindJobsSet:
		return &d.jobsSet
	case kindLogStart:
		return &d.logStart
	case kindIDsGone:
		return &d.idsGone
	}
	return newEvent(kind)
}

// decodeRecord also passes the position in raw at which each event ends.
func decodeRecord(raw []byte, visit func(kind byte, ev Event, end int)) (int64, error) {
	d := recordDecoders.Get().(*recordDecoder)
	defer func() {
		*d = recordDecoder{} // the pool must not keep raw in memory
		recordDecoders.Put(d)
	}()
	d.Buf = raw
	timestamp := int64(d.Fixed64())
	for d.Err == nil && len(d.Buf) > 0 {
		kind := d.Byte()
		ev := d.event(kind)
		if ev == nil {
			return timestamp, fmt.Errorf("%w: unknown event kind %d", codec.ErrDamagedRecord, kind)
		}
		ev.decode(&d.Decoder)
		if d.Err == nil {
			visit(kind, ev, len(raw)-len(d.Buf))
		}
	}
	return timestamp, d.Err
}

// RecordTimestamp returns the timestamp of an encoded record.
func RecordTimestamp(raw []byte) (int64, error) {
	d := codec.Decoder{Buf: raw}
	timestamp := int64(d.Fixed64())
	return timestamp, d.Err
}

// ReserveQueue returns the number for a queue that the record will create.
func (s *State) ReserveQueue(rec *Record) queend.QueueID {
	rec.Queues++
	return s.LastQueue + queend.QueueID(rec.Queues)
}

// ReservePartition returns the number for a partition that the record will create.
func (s *State) ReservePartition(rec *Record) queend.PartitionID {
	rec.Partitions++
	return s.LastPartition + queend.PartitionID(rec.Partitions)
}

// ReserveGroup returns the number for a group that the record will create.
func (s *State) ReserveGroup(rec *Record) queend.GroupID {
	rec.Groups++
	return s.LastGroup + queend.GroupID(rec.Groups)
}

// ApplyRecord applies a record that this process has just encoded. The state keeps raw, because
// tails point into it.
func (s *State) ApplyRecord(raw []byte) {
	timestamp := int64(binary.LittleEndian.Uint64(raw))
	var author authorship
	_, err := decodeRecord(raw, func(kind byte, ev Event, _ int) {
		author.note(kind)
		ev.apply(s, timestamp)
	})
	if err != nil {
		panic("broker: own record does not decode: " + err.Error())
	}
	author.apply(s)
	s.LastTimestamp = max(s.LastTimestamp, timestamp)
}

// Replay applies a record that was read from the log. An error means that the record is
// damaged, or that records before it are missing.
func (s *State) Replay(raw []byte) error {
	timestamp, err := RecordTimestamp(raw)
	var gap error
	var author authorship
	if err == nil {
		_, err = decodeRecord(raw, func(kind byte, ev Event, _ int) {
			author.note(kind)
			gap = cmp.Or(gap, s.follows(ev))
			ev.apply(s, timestamp)
		})
	}
	if err = cmp.Or(err, gap); err == nil {
		s.LastTimestamp = max(s.LastTimestamp, timestamp)
		author.apply(s)
		s.packDuringReplay()
	}
	return err
}

// follows returns an error for messages that begin after the end of their partition. Records
// before them are then missing, and apply would silently ignore the messages.
func (s *State) follows(ev Event) error {
	v, ok := ev.(*Pushed)
	if !ok {
		return nil
	}
	if p := s.Partitions.Get(v.Partition); p != nil && v.First > p.End {
		return fmt.Errorf("%s: messages %d to %d are missing", p.Label(), p.End, v.First-1)
	}
	return nil
}
