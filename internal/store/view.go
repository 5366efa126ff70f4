package store

import (
	"errors"
	"math"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// View reads a range of one partition as it was at one moment, without the state lock. Its files
// stay pinned until Release.
type View struct {
	store       *Store
	job         engine.TaskKind // that has made the view
	queue       queend.QueueID
	part        queend.PartitionID
	from        queend.Offset // the next offset to read
	left        int64         // how many messages remain
	runs        index.Runs
	tail        state.Tail
	Bookmark    *segment.Bookmark // the read position, which a later view may continue from
	OtherBudget int64             // Read stops after this many bytes of ids and headers
	Patience    *Patience         // for offloaded messages
	Meter       Meter
	Sequential  *SequentialReaders // shared with the views of neighbouring partitions, or nil
}

// View returns a view of at most limit messages, beginning at from or at the first retained one.
// The caller holds the lock, and must release the view.
func (s *Store) View(p *state.Partition, from queend.Offset, limit int64) *View {
	v := &View{store: s, queue: p.Queue.ID, part: p.ID, from: max(from, p.Start), Bookmark: &segment.Bookmark{}, OtherBudget: MaxPageOtherBytes}
	v.job = s.engine.Holder()
	limit = min(limit, int64(max(p.End-v.from, 0)))
	v.left = limit
	end := v.from + queend.Offset(limit)
	if v.from < p.Flushed && limit > 0 {
		// Copy the runs, because a merge changes the slice in place.
		v.runs = p.Stored().Overlapping(v.from, min(end, p.Flushed)-1)
		for i := range v.runs {
			s.Files.Pin(v.runs[i].File)
		}
	}
	if end > p.TailFrom() {
		v.tail = p.CurrentTail()
	}
	return v
}

// Next returns the offset of the next message.
func (v *View) Next() queend.Offset { return v.from }

// Left returns how many messages have not been read yet.
func (v *View) Left() int64 { return v.left }

// Release unpins the files. The view must not be read afterwards.
func (v *View) Release() {
	for i := range v.runs {
		v.store.Files.Unpin(v.runs[i].File)
	}
	v.Bookmark.Release()
	v.runs, v.tail = nil, state.Tail{}
}

// Read returns the next messages, up to maxBytes of payload but at least one, and none at the end
// of the view. Callers must not change their slices. Errors are damage (IsDamage) or a refusal of memory, or wrap
// ErrUnavailable or an I/O error. If the bucket is unavailable, the messages that could be read come first.
func (v *View) Read(maxBytes int64) ([]segment.Message, error) { return v.readInto(nil, maxBytes) }

// ReadUpTo is Read for at most count messages. It reuses the memory of buf.
func (v *View) ReadUpTo(buf []segment.Message, count, maxBytes int64) ([]segment.Message, error) {
	later := max(v.left-count, 0)
	v.left -= later
	messages, err := v.readInto(buf, maxBytes)
	v.left += later
	return messages, err
}

// ReadAt is Read for at most count messages from an offset on, whatever their size. It skips the
// messages before that offset without reading their blocks, and returns none if the view has passed it.
func (v *View) ReadAt(off queend.Offset, count int) ([]segment.Message, error) {
	end := v.from + queend.Offset(v.left)
	if off < v.from || off >= end {
		return nil, nil
	}
	v.from, v.left, v.OtherBudget = off, min(int64(count), int64(end-off)), MaxPageOtherBytes
	messages, err := v.Read(math.MaxInt32)
	v.from = off + queend.Offset(len(messages))
	v.left = int64(end - v.from)
	return messages, err
}

// readInto is Read, reusing the memory of buf.
func (v *View) readInto(buf []segment.Message, maxBytes int64) ([]segment.Message, error) {
	out := slices.Grow(buf[:0], int(min(v.left, maxPrealloc)))
	if out == nil {
		out = []segment.Message{} // to a pop, nil means not read yet
	}
	most := int64(readStep)
	for i := 0; i < len(v.runs); {
		r := &v.runs[i]
		if v.left <= 0 || r.Last < v.from {
			i++
			continue
		}
		if v.OtherBudget <= 0 && len(out) > 0 {
			return out, nil
		}
		want := int(min(v.left, most))
		if len(out) == cap(out) { // doubling copies less than append's growth
			out = slices.Grow(out, int(min(v.left, int64(max(want, 2*len(out))))))
		}
		n, step, in := len(out), min(maxBytes, stepBytes), intent{patience: v.Patience, satisfied: len(out) > 0}
		if state.IsObject(r.File) {
			in.runLeft = int64(float64(r.Bytes) * float64(r.Last-v.from) / float64(r.Last+1-r.First))
		}
		lastStep := step == maxBytes
		more, lacks, err := v.decode(out, r, in, want, step)
		if n > 0 && errors.Is(err, ErrUnavailable) {
			return out, nil
		} else if err != nil {
			return nil, err
		}
		if lacks > 0 {
			switch {
			case v.Meter.Partial && n > 0:
				return out, nil
			case v.Meter.Partial && want > 1:
				most = 1
			default:
				v.Bookmark.Release()
				if err := v.Meter.Share.Wait(lacks); err != nil {
					return nil, err
				}
			}
			continue
		}
		out = more
		got := out[n:]
		if n > 0 && len(got) > 0 && int64(len(got[0].Payload)) > maxBytes {
			v.Meter.Share.Add(-v.Meter.Cost(got))
			clear(got)
			return out[:n], nil
		}
		for i := range got {
			maxBytes -= int64(len(got[i].Payload))
			v.OtherBudget -= otherBytes(&got[i])
		}
		v.from += queend.Offset(len(got))
		v.left -= int64(len(got))
		if v.from <= r.Last && len(got) < want && lastStep {
			return out, nil
		}
	}
	return v.readTail(out, maxBytes)
}

// maxPrealloc is the most messages that Read allocates space for in advance.
const maxPrealloc = 1000

// readStep is how many messages are read between two checks of OtherBudget.
const readStep = 1000

// otherBytes returns the size of what a client has put into a message besides its payload.
func otherBytes(m *segment.Message) int64 {
	return int64(len(m.TxnID) + len(m.Headers) + len(m.Producer))
}

// ChargeOther subtracts the non-payload bytes of messages from a budget, and drops the messages
// after the one that uses it up.
func ChargeOther(msgs []segment.Message, budget *int64) []segment.Message {
	for i := range msgs {
		if *budget -= otherBytes(&msgs[i]); *budget <= 0 {
			return msgs[:i+1]
		}
	}
	return msgs
}

// readTail appends messages from the tail.
func (v *View) readTail(out []segment.Message, maxBytes int64) ([]segment.Message, error) {
	n := len(out)
	for m := range v.tail.Messages(v.from) {
		full := int64(len(m.Payload)) > maxBytes || v.OtherBudget <= 0
		if int64(len(out)-n) >= v.left || (full && len(out) > 0) {
			break
		}
		maxBytes -= int64(len(m.Payload))
		v.OtherBudget -= otherBytes(&m)
		out = append(out, m)
	}
	out, err := v.Meter.takeFromTail(out, n)
	v.from += queend.Offset(len(out) - n)
	v.left -= int64(len(out) - n)
	return out, err
}

// EntryOf converts a run to the form that package segment uses.
func EntryOf(q queend.QueueID, p queend.PartitionID, r *index.Run) segment.Entry {
	return segment.Entry{
		Queue: q, Partition: p, First: r.First, Last: r.Last, PayloadFrom: r.PayloadFrom,
		Pos: r.Pos, Size: r.Size, Bytes: r.Bytes, LastTime: r.LastTime,
	}
}

// runOf is the inverse of EntryOf.
func runOf(id queend.FileID, e *segment.Entry) state.PartitionRun {
	return state.PartitionRun{Partition: e.Partition, Run: index.Run{
		File: id, First: e.First, Last: e.Last, PayloadFrom: e.PayloadFrom,
		Pos: e.Pos, Size: e.Size, Bytes: e.Bytes, LastTime: e.LastTime, Low: e.IDs.Low, High: e.IDs.High,
	}}
}

// MaxPageOtherBytes bounds the ids, headers and error texts in one response.
const MaxPageOtherBytes = 32 << 20
