package broker

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"queend"
)

// bundle collects the events of one record.
type bundle struct {
	e     encoder
	stamp int64
	count totals
	// How many numbers of each kind its events have taken (reserve).
	queues, partitions, groups uint64
	boxes                      map[queend.QueueID]*letterBox
}

// add encodes an event into the record.
func (t *bundle) add(ev event) { ev.encode(&t.e) }

// empty reports whether nothing was added.
func (t *bundle) empty() bool { return len(t.e.buf) == 8 }

// size is the bytes collected so far.
func (t *bundle) size() int { return len(t.e.buf) }

// letterBox is where the dead letters of a queue go within one bundle: its
// internal partition may be made by the same bundle, and several letters of
// the bundle follow one another.
type letterBox struct {
	partition queend.PartitionID
	next      queend.Offset
}

// decodeRecord hands the events of a record to visit, in order. It returns
// the stamp. Slices inside the events alias rec, and an event is valid until the
// next one is decoded.
func decodeRecord(rec []byte, visit func(event)) (int64, error) {
	d := decoder{buf: rec}
	stamp := int64(d.fixed64())
	var ev event
	for d.err == nil && len(d.buf) > 0 {
		kind := d.byte()
		if _, again := ev.(*pushed); !again || kind != kindPushed { // there is one for each partition
			ev = newEvent(kind)
		}
		if ev == nil {
			return stamp, fmt.Errorf("%w: unknown event kind %d", errDamagedRecord, kind)
		}
		ev.decode(&d)
		if d.err == nil {
			visit(ev)
		}
	}
	return stamp, d.err
}

// recordStamp reads the stamp in front of a record.
func recordStamp(rec []byte) (int64, error) {
	d := decoder{buf: rec}
	stamp := int64(d.fixed64())
	return stamp, d.err
}

// reserveQueue takes the next queue number for an event of the bundle.
func (b *Broker) reserveQueue(t *bundle) queend.QueueID {
	t.queues++
	return b.state.lastQueue + queend.QueueID(t.queues)
}

// reservePartition takes the next partition number for an event of the bundle.
func (b *Broker) reservePartition(t *bundle) queend.PartitionID {
	t.partitions++
	return b.state.lastPartition + queend.PartitionID(t.partitions)
}

// reserveGroup takes the next group number for an event of the bundle.
func (b *Broker) reserveGroup(t *bundle) queend.GroupID {
	t.groups++
	return b.state.lastGroup + queend.GroupID(t.groups)
}

// applyRecord applies a record the broker wrote itself.
func (b *Broker) applyRecord(rec []byte) {
	stamp := int64(binary.LittleEndian.Uint64(rec))
	if _, err := decodeRecord(rec, func(ev event) { ev.apply(b, stamp) }); err != nil {
		panic("broker: own record does not decode: " + err.Error())
	}
	b.state.lastStamp = max(b.state.lastStamp, stamp)
}

// replay applies one record of the log.
func (b *Broker) replay(lsn queend.LSN, rec []byte) error {
	stamp, err := recordStamp(rec)
	var gap error
	if err == nil {
		_, err = decodeRecord(rec, func(ev event) {
			gap = cmp.Or(gap, b.follows(ev))
			ev.apply(b, stamp)
		})
	}
	if err = cmp.Or(err, gap); err != nil {
		return fmt.Errorf("%w: log record %d: %w", ErrDamaged, lsn, err)
	}
	b.state.lastStamp = max(b.state.lastStamp, stamp)
	return nil
}

// follows refuses messages that do not begin where their partition ends: then
// records before them are missing, and apply would leave them out unsaid.
func (b *Broker) follows(ev event) error {
	v, ok := ev.(*pushed)
	if !ok {
		return nil
	}
	if p := b.state.partitions.get(v.partition); p != nil && v.first > p.end {
		return fmt.Errorf("queue %q, partition %q: messages %d to %d are missing", p.q.name, p.name, p.end, v.first-1)
	}
	return nil
}
