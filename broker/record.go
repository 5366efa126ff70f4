package broker

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"queend"
)

// record collects the events of one record.
type record struct {
	encoder   encoder
	timestamp int64
	totals    totals
	// How many numbers of each kind its events have taken (reserve).
	queues, partitions, groups uint64
	deadLetterSlots            map[queend.QueueID]*deadLetterSlot
}

// newRecord starts a record whose events happen at a timestamp.
func newRecord(timestamp int64) *record {
	r := &record{timestamp: timestamp}
	r.encoder.fixed64(uint64(timestamp))
	return r
}

// add encodes an event into the record.
func (r *record) add(ev event) { ev.encode(&r.encoder) }

// empty reports whether nothing was added.
func (r *record) empty() bool { return len(r.encoder.buf) == 8 }

// size is the bytes collected so far.
func (r *record) size() int { return len(r.encoder.buf) }

// deadLetterSlot is where the dead letters of a queue go within one bundle: its
// internal partition may be made by the same bundle, and several letters of
// the bundle follow one another.
type deadLetterSlot struct {
	partition queend.PartitionID
	next      queend.Offset
}

// decodeRecord hands the events of a record to visit, in order. It returns
// the stamp. Slices inside the events alias rec, and an event is valid until the
// next one is decoded.
func decodeRecord(raw []byte, visit func(event)) (int64, error) {
	d := decoder{buf: raw}
	timestamp := int64(d.fixed64())
	var ev event
	for d.err == nil && len(d.buf) > 0 {
		kind := d.byte()
		if _, again := ev.(*pushed); !again || kind != kindPushed { // there is one for each partition
			ev = newEvent(kind)
		}
		if ev == nil {
			return timestamp, fmt.Errorf("%w: unknown event kind %d", errDamagedRecord, kind)
		}
		ev.decode(&d)
		if d.err == nil {
			visit(ev)
		}
	}
	return timestamp, d.err
}

// recordTimestamp reads the stamp in front of a record.
func recordTimestamp(raw []byte) (int64, error) {
	d := decoder{buf: raw}
	timestamp := int64(d.fixed64())
	return timestamp, d.err
}

// reserveQueue takes the next queue number for an event of the bundle.
func (s *state) reserveQueue(rec *record) queend.QueueID {
	rec.queues++
	return s.lastQueue + queend.QueueID(rec.queues)
}

// reservePartition takes the next partition number for an event of the bundle.
func (s *state) reservePartition(rec *record) queend.PartitionID {
	rec.partitions++
	return s.lastPartition + queend.PartitionID(rec.partitions)
}

// reserveGroup takes the next group number for an event of the bundle.
func (s *state) reserveGroup(rec *record) queend.GroupID {
	rec.groups++
	return s.lastGroup + queend.GroupID(rec.groups)
}

// applyRecord applies a record the broker wrote itself.
func (s *state) applyRecord(raw []byte) {
	timestamp := int64(binary.LittleEndian.Uint64(raw))
	if _, err := decodeRecord(raw, func(ev event) { ev.apply(s, timestamp) }); err != nil {
		panic("broker: own record does not decode: " + err.Error())
	}
	s.lastTimestamp = max(s.lastTimestamp, timestamp)
}

// replay applies a record that was read from the log. An error means that the record is
// damaged, or that records before it are missing.
func (s *state) replay(raw []byte) error {
	timestamp, err := recordTimestamp(raw)
	var gap error
	if err == nil {
		_, err = decodeRecord(raw, func(ev event) {
			gap = cmp.Or(gap, s.follows(ev))
			ev.apply(s, timestamp)
		})
	}
	if err = cmp.Or(err, gap); err == nil {
		s.lastTimestamp = max(s.lastTimestamp, timestamp)
	}
	return err
}

// follows refuses messages that do not begin where their partition ends: then
// records before them are missing, and apply would leave them out unsaid.
func (s *state) follows(ev event) error {
	v, ok := ev.(*pushed)
	if !ok {
		return nil
	}
	if p := s.partitions.get(v.partition); p != nil && v.first > p.end {
		return fmt.Errorf("queue %q, partition %q: messages %d to %d are missing", p.queue.name, p.name, p.end, v.first-1)
	}
	return nil
}
