package broker

import (
	"slices"

	"queend"
	"queend/index"
	"queend/segment"
)

// view is a span of one partition as it was at one moment. It can be read
// without the broker's lock, until release: its files stay.
type view struct {
	files *segmentFiles
	queue queend.QueueID
	part  queend.PartitionID
	from  queend.Offset // next to be read
	left  int64         // messages still wanted
	runs  index.Runs
	tail  tail
	at    *segment.Bookmark // where it reads, kept by who reads on later
	other int64             // read stops once it has used up so many bytes besides payloads
}

// viewSpan returns a view of at most limit messages from the offset from on;
// it begins at the first one retained if from is below it. The caller holds
// the lock, and releases the view.
func (s *storage) viewSpan(p *partition, from queend.Offset, limit int64) *view {
	v := &view{files: s.files, queue: p.queue.id, part: p.id, from: max(from, p.start), at: &segment.Bookmark{}, other: maxPageOtherBytes}
	limit = min(limit, int64(max(p.end-v.from, 0)))
	v.left = limit
	end := v.from + queend.Offset(limit)
	if v.from < p.flushed && limit > 0 {
		// A copy: merges change the slice in place.
		v.runs = append(index.Runs(nil), p.runs().Overlapping(v.from, min(end, p.flushed)-1)...)
		for i := range v.runs {
			v.files.Pin(v.runs[i].File)
		}
	}
	if end > p.tailFrom() {
		v.tail = p.currentTail()
	}
	return v
}

// release lets the files go. The view must not be read after it.
func (v *view) release() {
	for i := range v.runs {
		v.files.Unpin(v.runs[i].File)
	}
	v.at.Release()
	v.runs, v.tail = nil, tail{}
}

// read returns the next messages of the view: while their payloads sum to at
// most maxBytes, but at least one; none at the end of the view. Their slices
// must not be changed. Errors wrap segment.ErrDamaged or what the system said.
func (v *view) read(maxBytes int64) ([]segment.Message, error) { return v.readInto(nil, maxBytes) }

// readInto is read in the memory of an earlier result.
func (v *view) readInto(buf []segment.Message, maxBytes int64) ([]segment.Message, error) {
	out := slices.Grow(buf[:0], int(min(v.left, maxPrealloc)))
	if out == nil {
		out = []segment.Message{} // a pop tells what it has read from nil
	}
	for i := 0; i < len(v.runs); {
		r := &v.runs[i]
		if v.left <= 0 || r.Last < v.from {
			i++
			continue
		}
		if v.other <= 0 && len(out) > 0 {
			return out, nil
		}
		want := int(min(v.left, readStep))
		if len(out) == cap(out) { // append would grow a long result by quarters
			out = slices.Grow(out, int(min(v.left, int64(max(want, 2*len(out))))))
		}
		n := len(out)
		err := v.files.use(r.File, func(sr *segment.Reader) (err error) {
			out, err = sr.ReadOn(v.at, out, entryOf(v.queue, v.part, r), v.from, want, int(max(maxBytes, 0)))
			return err
		})
		if err != nil {
			return nil, err
		}
		got := out[n:]
		if n > 0 && len(got) > 0 && int64(len(got[0].Payload)) > maxBytes {
			return out[:n], nil
		}
		for i := range got {
			maxBytes -= int64(len(got[i].Payload))
			v.other -= otherBytes(&got[i])
		}
		v.from += queend.Offset(len(got))
		v.left -= int64(len(got))
		if v.from <= r.Last && len(got) < want {
			return out, nil
		}
	}
	return v.readTail(out, maxBytes), nil
}

// maxPrealloc bounds the messages that room is made for before they are read.
const maxPrealloc = 1000

// readStep is how many messages of a run are read before their other bytes are counted.
const readStep = 1000

// otherBytes is what a client has made a message carry besides its payload.
func otherBytes(m *segment.Message) int64 {
	return int64(len(m.TxnID) + len(m.Headers) + len(m.Producer))
}

// chargeOther takes the other bytes of messages off a budget, and cuts the messages after
// the one that uses it up.
func chargeOther(msgs []segment.Message, budget *int64) []segment.Message {
	for i := range msgs {
		if *budget -= otherBytes(&msgs[i]); *budget <= 0 {
			return msgs[:i+1]
		}
	}
	return msgs
}

// readTail adds messages that are in memory.
func (v *view) readTail(out []segment.Message, maxBytes int64) []segment.Message {
	for m := range v.tail.messages(v.from) {
		if v.left <= 0 || len(out) > 0 && (int64(len(m.Payload)) > maxBytes || v.other <= 0) {
			break
		}
		maxBytes -= int64(len(m.Payload))
		v.other -= otherBytes(&m)
		out = append(out, m)
		v.from++
		v.left--
	}
	return out
}

// entryOf is what the segment package knows a run by.
func entryOf(q queend.QueueID, p queend.PartitionID, r *index.Run) segment.Entry {
	return segment.Entry{
		Queue: q, Partition: p, First: r.First, Last: r.Last, PayloadFrom: r.PayloadFrom,
		Pos: r.Pos, Size: r.Size, Bytes: r.Bytes, LastTime: r.LastTime,
	}
}

// runOf is a run as the writer of a file placed it.
func runOf(id queend.FileID, e *segment.Entry) partitionRun {
	return partitionRun{partition: e.Partition, run: index.Run{
		File: id, First: e.First, Last: e.Last, PayloadFrom: e.PayloadFrom,
		Pos: e.Pos, Size: e.Size, Bytes: e.Bytes, LastTime: e.LastTime, Low: e.IDs.Low, High: e.IDs.High,
	}}
}

// maxPageOtherBytes bounds what a page holds besides payloads: ids, headers and errors.
const maxPageOtherBytes = 32 << 20
