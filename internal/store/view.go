package store

import (
	"slices"

	"queend"
	"queend/index"
	"queend/internal/state"
	"queend/segment"
)

// View is a span of one partition as it was at one moment. It can be read
// without the broker's lock, until release: its files stay.
type View struct {
	files       *segmentFiles
	queue       queend.QueueID
	part        queend.PartitionID
	from        queend.Offset // next to be read
	left        int64         // messages still wanted
	runs        index.Runs
	tail        state.Tail
	Bookmark    *segment.Bookmark // where it reads, kept by who reads on later
	OtherBudget int64             // read stops once it has used up so many bytes besides payloads
}

// View returns a view of at most limit messages from the offset from on;
// it begins at the first one retained if from is below it. The caller holds
// the lock, and releases the view.
func (s *Store) View(p *state.Partition, from queend.Offset, limit int64) *View {
	v := &View{files: s.Files, queue: p.Queue.ID, part: p.ID, from: max(from, p.Start), Bookmark: &segment.Bookmark{}, OtherBudget: MaxPageOtherBytes}
	limit = min(limit, int64(max(p.End-v.from, 0)))
	v.left = limit
	end := v.from + queend.Offset(limit)
	if v.from < p.Flushed && limit > 0 {
		// A copy: merges change the slice in place.
		v.runs = append(index.Runs(nil), p.Runs().Overlapping(v.from, min(end, p.Flushed)-1)...)
		for i := range v.runs {
			v.files.Pin(v.runs[i].File)
		}
	}
	if end > p.TailFrom() {
		v.tail = p.CurrentTail()
	}
	return v
}

// Release lets the files go. The view must not be read after it.
func (v *View) Release() {
	for i := range v.runs {
		v.files.Unpin(v.runs[i].File)
	}
	v.Bookmark.Release()
	v.runs, v.tail = nil, state.Tail{}
}

// Read returns the next messages of the view: while their payloads sum to at
// most maxBytes, but at least one; none at the end of the view. Their slices
// must not be changed. Errors wrap segment.ErrDamaged or what the system said.
func (v *View) Read(maxBytes int64) ([]segment.Message, error) { return v.readInto(nil, maxBytes) }

// readInto is read in the memory of an earlier result.
func (v *View) readInto(buf []segment.Message, maxBytes int64) ([]segment.Message, error) {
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
		if v.OtherBudget <= 0 && len(out) > 0 {
			return out, nil
		}
		want := int(min(v.left, readStep))
		if len(out) == cap(out) { // append would grow a long result by quarters
			out = slices.Grow(out, int(min(v.left, int64(max(want, 2*len(out))))))
		}
		n := len(out)
		err := v.files.use(r.File, func(sr *segment.Reader) (err error) {
			out, err = sr.ReadOn(v.Bookmark, out, EntryOf(v.queue, v.part, r), v.from, want, int(max(maxBytes, 0)))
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
			v.OtherBudget -= otherBytes(&got[i])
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

// ChargeOther takes the other bytes of messages off a budget, and cuts the messages after
// the one that uses it up.
func ChargeOther(msgs []segment.Message, budget *int64) []segment.Message {
	for i := range msgs {
		if *budget -= otherBytes(&msgs[i]); *budget <= 0 {
			return msgs[:i+1]
		}
	}
	return msgs
}

// readTail adds messages that are in memory.
func (v *View) readTail(out []segment.Message, maxBytes int64) []segment.Message {
	for m := range v.tail.Messages(v.from) {
		if v.left <= 0 || len(out) > 0 && (int64(len(m.Payload)) > maxBytes || v.OtherBudget <= 0) {
			break
		}
		maxBytes -= int64(len(m.Payload))
		v.OtherBudget -= otherBytes(&m)
		out = append(out, m)
		v.from++
		v.left--
	}
	return out
}

// EntryOf is what the segment package knows a run by.
func EntryOf(q queend.QueueID, p queend.PartitionID, r *index.Run) segment.Entry {
	return segment.Entry{
		Queue: q, Partition: p, First: r.First, Last: r.Last, PayloadFrom: r.PayloadFrom,
		Pos: r.Pos, Size: r.Size, Bytes: r.Bytes, LastTime: r.LastTime,
	}
}

// runOf is a run as the writer of a file placed it.
func runOf(id queend.FileID, e *segment.Entry) state.PartitionRun {
	return state.PartitionRun{Partition: e.Partition, Run: index.Run{
		File: id, First: e.First, Last: e.Last, PayloadFrom: e.PayloadFrom,
		Pos: e.Pos, Size: e.Size, Bytes: e.Bytes, LastTime: e.LastTime, Low: e.IDs.Low, High: e.IDs.High,
	}}
}

// MaxPageOtherBytes bounds what a page holds besides payloads: ids, headers and errors.
const MaxPageOtherBytes = 32 << 20
