package traffic

import (
	"cmp"
	"math/bits"
	"slices"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/state"
)

// historyBytes bounds one history message.
const historyBytes = 8 << 10

// A history message has this payload:
//
//	| version u8 = 1 | points: count, each: queue number | minute since 1970 | fields | values |
//
// fields has a bit for each nonzero value, in the order of trafficFields. To change the layout,
// add a version.
const historyVersion = 1

// QueuePoint is the traffic of a queue in one minute.
type QueuePoint struct {
	Queue queend.QueueID
	TrafficPoint
}

func (p *QueuePoint) encode(e *codec.Encoder) {
	e.Uint(uint64(p.Queue))
	e.Uint(uint64(p.At / state.Minute))
	mask := uint64(0)
	fields := trafficFields(&p.TrafficPoint)
	for i, v := range fields {
		if *v != 0 {
			mask |= 1 << i
		}
	}
	e.Uint(mask)
	for _, v := range fields {
		if *v != 0 {
			e.Int(*v)
		}
	}
}

// decode skips fields that a later version added.
func (p *QueuePoint) decode(d *codec.Decoder) {
	p.Queue = queend.QueueID(d.Uint())
	p.At = int64(d.Uint()) * state.Minute
	fields := trafficFields(&p.TrafficPoint)
	for mask := d.Uint(); mask != 0 && d.Err == nil; mask &= mask - 1 {
		v := d.Int()
		if i := bits.TrailingZeros64(mask); i < len(fields) {
			*fields[i] = v
		}
	}
}

// trafficFields defines the order on disk. Add new fields at the end.
func trafficFields(t *TrafficPoint) []*int64 {
	return []*int64{
		&t.PushRequests, &t.PushMessages, &t.PopMessages, &t.PopEmpty, &t.AutoAcked, &t.AckRequests, &t.AckSuccess,
		&t.AckFailed, &t.Transactions, &t.Conflated, &t.PartitionsCreated, &t.PartitionsDeleted, &t.RetentionMessages,
		&t.CompletedMessages, &t.EvictedMessages, &t.LagCount, &t.LagTotal, &t.LagMax, &t.PopRequests, &t.DeadLetters,
		&t.backlog,
	}
}

// EncodeHistory encodes as many points as fit in historyBytes, busiest queues first.
func EncodeHistory(points []QueuePoint) []byte {
	volume := map[queend.QueueID]int64{}
	for i := range points {
		t := &points[i].Traffic
		volume[points[i].Queue] += t.PushMessages + t.PopMessages + t.AckRequests + t.PopEmpty
	}
	slices.SortFunc(points, func(x, y QueuePoint) int {
		return cmp.Or(cmp.Compare(volume[y.Queue], volume[x.Queue]), cmp.Compare(x.Queue, y.Queue), cmp.Compare(x.At, y.At))
	})
	var body codec.Encoder
	n := 0
	for i := range points {
		before := len(body.Buf)
		points[i].encode(&body)
		if len(body.Buf) > historyBytes {
			body.Buf = body.Buf[:before]
			break
		}
		n++
	}
	var e codec.Encoder
	e.Byte(historyVersion)
	e.Uint(uint64(n))
	return append(e.Buf, body.Buf...)
}

func DecodeHistory(raw []byte) (points []QueuePoint, err error) {
	d := codec.Decoder{Buf: raw}
	if v := d.Byte(); d.Err == nil && v != historyVersion {
		d.Fail("unknown version of the history")
	}
	for range d.Count(3) {
		var p QueuePoint
		p.decode(&d)
		points = append(points, p)
	}
	return points, d.Err
}
