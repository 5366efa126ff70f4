package broker

import (
	"cmp"
	"math/bits"
	"slices"

	"queend"
)

// historyBytes bounds one message: of very many busy queues the busiest are
// kept.
const historyBytes = 8 << 10

// A message of the history has as payload
//
//	| version u8 = 1 | points: count, each: queue number | minute since 1970 | fields | values |
//
// fields has a bit for every value that is not zero, in the order of
// Traffic.fields. Versions are on disk: add, never change.
const historyVersion = 1

// queuePoint is the traffic of a queue in one minute.
type queuePoint struct {
	queue queend.QueueID
	TrafficPoint
}

func (p *queuePoint) encode(e *encoder) {
	e.uint(uint64(p.queue))
	e.uint(uint64(p.At / Minute))
	mask := uint64(0)
	fields := trafficFields(&p.Traffic)
	for i, v := range fields {
		if *v != 0 {
			mask |= 1 << i
		}
	}
	e.uint(mask)
	for _, v := range fields {
		if *v != 0 {
			e.int(*v)
		}
	}
}

// decode reads a point; fields that a later program added are passed over.
func (p *queuePoint) decode(d *decoder) {
	p.queue = queend.QueueID(d.uint())
	p.At = int64(d.uint()) * Minute
	fields := trafficFields(&p.Traffic)
	for mask := d.uint(); mask != 0 && d.err == nil; mask &= mask - 1 {
		v := d.int()
		if i := bits.TrailingZeros64(mask); i < len(fields) {
			*fields[i] = v
		}
	}
}

// trafficFields lists what is counted. They are on disk: add at the end.
func trafficFields(t *Traffic) []*int64 {
	return []*int64{
		&t.PushRequests, &t.PushMessages, &t.PopMessages, &t.PopEmpty, &t.AutoAcked, &t.AckRequests, &t.AckSuccess,
		&t.AckFailed, &t.Transactions, &t.Conflated, &t.PartitionsCreated, &t.PartitionsDeleted, &t.RetentionMessages,
		&t.CompletedMessages, &t.EvictedMessages, &t.LagCount, &t.LagTotal, &t.LagMax, &t.PopRequests, &t.DeadLetters,
	}
}

// encodeHistory encodes the points that fit, those of the busiest queues.
func encodeHistory(points []queuePoint) []byte {
	volume := map[queend.QueueID]int64{}
	for i := range points {
		t := &points[i].Traffic
		volume[points[i].queue] += t.PushMessages + t.PopMessages + t.AckRequests + t.PopEmpty
	}
	slices.SortFunc(points, func(x, y queuePoint) int {
		return cmp.Or(cmp.Compare(volume[y.queue], volume[x.queue]), cmp.Compare(x.queue, y.queue), cmp.Compare(x.At, y.At))
	})
	var body encoder
	n := 0
	for i := range points {
		before := len(body.buf)
		if points[i].encode(&body); len(body.buf) > historyBytes {
			body.buf = body.buf[:before]
			break
		}
		n++
	}
	var e encoder
	e.byte(historyVersion)
	e.uint(uint64(n))
	return append(e.buf, body.buf...)
}

func decodeHistory(raw []byte) (points []queuePoint, err error) {
	d := decoder{buf: raw}
	if v := d.byte(); d.err == nil && v != historyVersion {
		d.fail("unknown version of the history")
	}
	for range d.count(3) {
		var p queuePoint
		p.decode(&d)
		points = append(points, p)
	}
	return points, d.err
}
